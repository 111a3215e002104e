import java.util.List;
import java.util.concurrent.*;

/** A thread that a condition wakes early spins in the JDK until the signal is complete. */
public class Barrier {
    public static void main(String[] args) throws Exception {
        ExecutorService pool = Executors.newFixedThreadPool(2);
        Callable<Integer> meet = new CyclicBarrier(2)::await;
        for (int round = 0; round < 100; round++) pool.invokeAll(List.of(meet, meet));
        pool.shutdown();
    }
}
