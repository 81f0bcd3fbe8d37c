package com.example.pages;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.fabric8.kubernetes.api.model.HasMetadata;
import io.fabric8.kubernetes.api.model.Pod;
import io.fabric8.kubernetes.api.model.PodBuilder;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.informers.ResourceEventHandler;
import io.fabric8.kubernetes.client.readiness.Readiness;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** An operator on fabric8. Each Widget gets a pod of its name, whose page shows its color. */
public final class Operator implements ResourceEventHandler<HasMetadata> {
  private static final Logger LOG = LoggerFactory.getLogger(Operator.class);
  private static final int RETRY_SECONDS = 5;

  private final KubernetesClient client = new KubernetesClientBuilder().build();
  private final ScheduledExecutorService queue = Executors.newSingleThreadScheduledExecutor();

  private Operator() {}

  /** Watches the namespace of its pod until it is stopped. */
  public static void main(String[] args) {
    var operator = new Operator();
    var pods = operator.client.pods().withLabel("widget").inform(operator);
    var widgets = operator.client.resources(Widget.class).inform(operator);
    pods.stopped().acceptEither(widgets.stopped(), _ -> {}).toCompletableFuture().join();
  }

  @Override
  public void onAdd(HasMetadata object) {
    enqueue(object.getMetadata().getName(), 0);
  }

  @Override
  public void onUpdate(HasMetadata before, HasMetadata object) {
    onAdd(object);
  }

  @Override
  public void onDelete(HasMetadata object, boolean isStateUnknown) {
    onAdd(object);
  }

  private void enqueue(String name, int seconds) {
    Runnable attempt =
        () -> {
          try {
            reconcile(name);
          } catch (Exception error) {
            LOG.warn("cannot reconcile {}: {}", name, error.toString());
            enqueue(name, RETRY_SECONDS);
          }
        };
    queue.schedule(attempt, seconds, SECONDS);
  }

  private void reconcile(String name) throws Exception {
    var widget = client.resources(Widget.class).withName(name).get();
    if (widget == null) {
      return;
    }
    var pod = client.pods().withName(name).get();
    if (pod == null) {
      client.resource(podOf(widget)).create();
    } else if (Readiness.isPodReady(pod)) {
      var server = new Server(client.pods().withName(name));
      server.write(widget.getSpec().color());
      var status = new Widget.Status(server.read(), server.greeting());
      if (!status.equals(widget.getStatus())) {
        widget.setStatus(status);
        client.resource(widget).updateStatus();
        LOG.info("{} has {}", name, status);
      }
    }
  }

  private static Pod podOf(Widget widget) {
    var name = widget.getMetadata().getName();
    var pod =
        new PodBuilder()
            .withNewMetadata()
            .withName(name)
            .withNamespace(widget.getMetadata().getNamespace())
            .addToLabels("widget", name)
            .endMetadata()
            .withNewSpec()
            .addNewContainer()
            .withName("server")
            .withImage("example.com/server:1")
            .withWorkingDir("/www")
            .withArgs(Integer.toString(Server.PORT))
            .withNewReadinessProbe()
            .withNewTcpSocket()
            .withNewPort(Server.PORT)
            .endTcpSocket()
            .endReadinessProbe()
            .endContainer()
            .endSpec()
            .build();
    pod.addOwnerReference(widget).setController(true);
    return pod;
  }
}
