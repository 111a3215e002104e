import java.io.FileOutputStream;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/** Prints "ok" if one sync takes seconds while another thread runs and collects garbage. */
public class Stall {
  public static void main(String[] arguments) throws Exception {
    AtomicLong ticks = new AtomicLong();
    Runnable tick = () -> {
      if (ticks.incrementAndGet() % 20 == 0) System.gc();
    };
    Executors.newScheduledThreadPool(1).scheduleWithFixedDelay(tick, 0, 100, TimeUnit.MILLISECONDS);
    for (FileOutputStream file = new FileOutputStream("file"); ; Thread.sleep(100)) {
      long start = System.currentTimeMillis(), before = ticks.get();
      file.getFD().sync();
      if (System.currentTimeMillis() - start > 2000 && ticks.get() - before > 20) System.out.println("ok");
    }
  }
}
