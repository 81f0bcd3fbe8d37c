import java.lang.management.ManagementFactory;

/** Waits for 10 s in each way. */
void main() throws Exception {
    // Servers do this for JMX. It reads the control groups.
    ManagementFactory.getOperatingSystemMXBean();
    Thread.sleep(10_000);
    IO.println("sleep");
    synchronized (this) {
        wait(10_000);
    }
    IO.println("monitor");
    var executor = Executors.newSingleThreadScheduledExecutor();
    executor.schedule(() -> IO.println("executor"), 10, TimeUnit.SECONDS).get();
    executor.shutdown();
    Selector.open().select(10_000);
    IO.println("selector");
}
