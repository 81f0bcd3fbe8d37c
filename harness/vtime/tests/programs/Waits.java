import java.lang.management.ManagementFactory;
import java.nio.channels.Selector;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** Waits for 10 s in each way. */
public class Waits {
    public static void main(String[] arguments) throws Exception {
        // Servers do this for JMX. It reads the control groups.
        ManagementFactory.getOperatingSystemMXBean();
        Thread.sleep(10_000);
        System.out.println("sleep");
        synchronized (Waits.class) {
            Waits.class.wait(10_000);
        }
        System.out.println("monitor");
        var executor = Executors.newSingleThreadScheduledExecutor();
        executor.schedule(() -> System.out.println("executor"), 10, TimeUnit.SECONDS).get();
        executor.shutdown();
        Selector.open().select(10_000);
        System.out.println("selector");
    }
}
