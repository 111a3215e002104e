import java.io.FileOutputStream;
import java.io.IOException;
import java.util.Collections;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;

/** Sells one seat to concurrent customers, with a check-then-act race unless MODE is "locked". */
public class Booking {
    private static final int ROUNDS = 50;
    private static final int CUSTOMERS = 3;
    private static final AtomicInteger seats = new AtomicInteger();
    private static FileOutputStream journal;

    private static Void book() throws IOException {
        if (seats.get() > 0) {
            journal.write("booked\n".getBytes());
            seats.decrementAndGet();
        }
        return null;
    }

    private static synchronized Void bookLocked() throws IOException {
        return book();
    }

    public static void main(String[] arguments) throws Exception {
        journal = new FileOutputStream("journal");
        boolean isLocked = System.getenv("MODE").equals("locked");
        Callable<Void> customer = isLocked ? Booking::bookLocked : Booking::book;
        var pool = Executors.newFixedThreadPool(CUSTOMERS);
        for (int round = 1; round <= ROUNDS; round++) {
            seats.set(1);
            for (var booking : pool.invokeAll(Collections.nCopies(CUSTOMERS, customer))) {
                booking.get();
            }
            if (seats.get() < 0) {
                System.out.println("overbooked");
                System.exit(1);
            }
            // With several CPUs, the collector has parallel workers that spin.
            if (round % 25 == 0) {
                System.gc();
            }
        }
        System.out.println("done on " + Runtime.getRuntime().availableProcessors() + " CPUs");
        Thread.sleep(Long.MAX_VALUE);
    }
}
