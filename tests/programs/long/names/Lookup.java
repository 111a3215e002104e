import java.net.InetAddress;
import java.net.UnknownHostException;
import java.security.Security;

/** Does what tests/programs/lookup.c does, on the JVM without its cache of addresses. */
public class Lookup {
    static String lookUp(String name) {
        long start = System.currentTimeMillis();
        try {
            String address = InetAddress.getByName(name).getHostAddress();
            return System.currentTimeMillis() - start > 900 ? address + " slowly" : address;
        } catch (UnknownHostException error) {
            // The JVM passes on only the text of gai_strerror.
            return error.getMessage().contains("Temporary") ? "temporary failure" : "unknown";
        }
    }

    public static void main(String[] arguments) throws InterruptedException {
        Security.setProperty("networkaddress.cache.ttl", "0");
        Security.setProperty("networkaddress.cache.negative.ttl", "0");
        long start = System.currentTimeMillis();
        for (int round = 0; round < 8 && !arguments[0].equals("n1"); round++) {
            Thread.sleep(start + 5000 + 10000 * round - System.currentTimeMillis());
            System.out.println(lookUp(round < 7 ? "n1" : "nobody"));
        }
        Thread.sleep(Long.MAX_VALUE);
    }
}
