import java.net.*;
import java.util.concurrent.Executors;

/** The Java program of it.toml. */
public class Send {
  public static void main(String[] arguments) {
    for (int i = 0; i < 3; i++) {
      Executors.newSingleThreadExecutor().submit(() -> {
        var socket = new DatagramSocket();
        for (int size = 0; size < 20; size++) {
          Thread.sleep((long) (Math.random() * 50));
          socket.send(new DatagramPacket(new byte[size], size, new InetSocketAddress(arguments[0], 9)));
        }
        System.exit(3);
        return null;
      });
    }
  }
}
