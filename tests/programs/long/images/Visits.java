import com.sun.net.httpserver.HttpServer;
import java.io.RandomAccessFile;
import java.net.InetSocketAddress;

/** Answers each HTTP request with the number of requests, which it keeps in a volume. */
public class Visits {
    public static void main(String[] arguments) throws Exception {
        var file = new RandomAccessFile("/var/lib/visits/count", "rws");
        var server = HttpServer.create(new InetSocketAddress(8080), 0);
        server.createContext("/", exchange -> {
            file.setLength(file.length() + 1);
            file.getFD().sync();
            byte[] body = Long.toString(file.length()).getBytes();
            exchange.sendResponseHeaders(200, body.length);
            exchange.getResponseBody().write(body);
            exchange.close();
        });
        server.start();
    }
}
