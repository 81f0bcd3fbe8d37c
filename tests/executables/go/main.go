// An operator on client-go that keeps a ConfigMap with the color of each Widget. It has informers, a work queue,
// leader election, protobuf for the built-in kinds, and a webhook that sets a default color.
package main

import (
	"context"
	"flag"
	"os"
	"os/signal"
	"syscall"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"
)

func main() {
	isFaulty := flag.Bool("faulty", false, "write the status before the ConfigMap")
	hasWebhook := flag.Bool("webhook", false, "serve the webhook on port 9443")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()

	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), nil)
	config := must(loader.ClientConfig())
	namespace, _, _ := loader.Namespace()
	protobuf := rest.CopyConfig(config)
	protobuf.ContentType = runtime.ContentTypeProtobuf
	clients := kubernetes.NewForConfigOrDie(protobuf)
	controller := newController(clients, dynamic.NewForConfigOrDie(config), *isFaulty)
	if *hasWebhook {
		go serveWebhook()
	}

	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Name: "widgets", Namespace: namespace},
			Client:     clients.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: must(os.Hostname()) + "_" + string(uuid.NewUUID())},
		},
		LeaseDuration: 15 * time.Second,
		RenewDeadline: 10 * time.Second,
		RetryPeriod:   2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: controller.run,
			OnStoppedLeading: func() {
				if ctx.Err() == nil {
					klog.Exit("leader election lost")
				}
			},
		},
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		klog.Exit(err)
	}
	return value
}
