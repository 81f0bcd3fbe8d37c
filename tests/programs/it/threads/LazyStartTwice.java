// The first request starts the metrics exporter. The null check is outside the lock, so two
// early requests can each start one.
import java.time.Duration;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.LongAdder;

public class LazyStartTwice {
    static final boolean FIXED = System.getenv("FIXED") != null;
    static final AtomicInteger started = new AtomicInteger();
    static volatile Exporter exporter;

    static final class Exporter {
        final LongAdder requests = new LongAdder();

        Exporter() {
            System.err.println("starting the metrics exporter");
            started.incrementAndGet();
            Thread.ofPlatform().daemon().start(() -> {
                while (true) {
                    pause(250);
                    System.err.println("requests: " + requests.sumThenReset());
                }
            });
        }
    }

    static Exporter exporter() {
        if (exporter == null) {
            synchronized (LazyStartTwice.class) {
                if (!FIXED || exporter == null) exporter = new Exporter();
            }
        }
        return exporter;
    }

    static void pause(long millis) {
        try {
            Thread.sleep(Duration.ofMillis(millis));
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    public static void main(String[] args) {
        try (var handlers = Executors.newFixedThreadPool(3)) {
            for (int request = 0; request < 6; request++) {
                handlers.execute(() -> {
                    exporter().requests.increment();
                    pause(10);
                });
                pause(80);
            }
        }
        if (started.get() != 1) {
            System.out.println("violation: " + started.get() + " exporters have started");
            System.exit(1);
        }
    }
}
