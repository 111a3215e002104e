import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;

/** Does what pay.py does. */
public class Pay {
    public static void main(String[] args) throws Exception {
        for (int order = 0, attempt = 0; order < 30; attempt++) {
            var url = URI.create("https://api.payments.test/" + order).toURL();
            var request = (HttpURLConnection) url.openConnection();
            request.setRequestMethod("POST");
            request.setRequestProperty("Idempotency-Key", "" + (args.length > 0 ? attempt : order));
            request.setConnectTimeout(1000);
            request.setReadTimeout(1000);
            try {
                request.getInputStream().close();
                order++;
            } catch (IOException error) {
                System.out.println("retry: " + error.getMessage());
            }
            Thread.sleep(300);
        }
    }
}
