/** A service that waits for a payment. */
public class Orders {
    static void awaitPayment(int order) throws InterruptedException {
        Thread.sleep(60_000);
    }

    public static void main(String[] arguments) throws InterruptedException {
        awaitPayment(17);
    }
}
