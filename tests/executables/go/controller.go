package main

import (
	"context"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"
)

const resync = 10 * time.Minute

var widgetResource = schema.GroupVersionResource{Group: "example.com", Version: "v1", Resource: "widgets"}

type controller struct {
	clients       kubernetes.Interface
	client        dynamic.NamespaceableResourceInterface
	widgets, maps cache.SharedInformer
	queue         workqueue.TypedRateLimitingInterface[string]
	isFaulty      bool
}

func newController(clients kubernetes.Interface, untyped dynamic.Interface, isFaulty bool) *controller {
	client := untyped.Resource(widgetResource)
	widgets := &cache.ListWatch{
		ListFunc: func(options metav1.ListOptions) (runtime.Object, error) {
			return client.List(context.Background(), options)
		},
		WatchFunc: func(options metav1.ListOptions) (watch.Interface, error) {
			return client.Watch(context.Background(), options)
		},
	}
	configMaps := cache.NewListWatchFromClient(clients.CoreV1().RESTClient(), "configmaps", "default", fields.Everything())
	return &controller{
		clients:  clients,
		client:   client,
		widgets:  cache.NewSharedInformer(widgets, &unstructured.Unstructured{}, resync),
		maps:     cache.NewSharedInformer(configMaps, &corev1.ConfigMap{}, resync),
		queue:    workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[string]()),
		isFaulty: isFaulty,
	}
}

func (c *controller) run(ctx context.Context) {
	// A Widget and its ConfigMap have the same key.
	enqueue := func(object any) { c.queue.Add(must(cache.DeletionHandlingMetaNamespaceKeyFunc(object))) }
	for _, informer := range []cache.SharedInformer{c.widgets, c.maps} {
		must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc:    enqueue,
			UpdateFunc: func(_, object any) { enqueue(object) },
			DeleteFunc: enqueue,
		}))
		go informer.Run(ctx.Done())
	}
	if !cache.WaitForCacheSync(ctx.Done(), c.widgets.HasSynced, c.maps.HasSynced) {
		return
	}
	for ctx.Err() == nil {
		key, _ := c.queue.Get()
		if err := c.reconcile(ctx, key); err != nil {
			klog.ErrorS(err, "reconcile failed", "widget", key)
			c.queue.AddRateLimited(key)
		} else {
			c.queue.Forget(key)
		}
		c.queue.Done(key)
	}
}

func (c *controller) reconcile(ctx context.Context, key string) error {
	object, exists, err := c.widgets.GetStore().GetByKey(key)
	if err != nil || !exists {
		return err
	}
	widget := object.(*unstructured.Unstructured).DeepCopy()
	observed, _, _ := unstructured.NestedInt64(widget.Object, "status", "observedGeneration")
	isObserved := observed == widget.GetGeneration()
	if c.isFaulty {
		// The bug: if the second write does not happen, the status prevents another attempt.
		if isObserved {
			return nil
		}
		if err := c.writeStatus(ctx, widget); err != nil {
			return err
		}
		return c.writeConfigMap(ctx, key, widget)
	}
	if err := c.writeConfigMap(ctx, key, widget); err != nil || isObserved {
		return err
	}
	return c.writeStatus(ctx, widget)
}

func (c *controller) writeStatus(ctx context.Context, widget *unstructured.Unstructured) error {
	klog.InfoS("writing the status", "widget", widget.GetName())
	widget.Object["status"] = map[string]any{"observedGeneration": widget.GetGeneration()}
	_, err := c.client.Namespace(widget.GetNamespace()).UpdateStatus(ctx, widget, metav1.UpdateOptions{})
	return err
}

func (c *controller) writeConfigMap(ctx context.Context, key string, widget *unstructured.Unstructured) error {
	color, _, _ := unstructured.NestedString(widget.Object, "spec", "color")
	wanted := &corev1.ConfigMap{
		Name:            widget.GetName(),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(widget, widget.GroupVersionKind())},
		Data:            map[string]string{"color": color},
	}
	spec, _, _ := unstructured.NestedMap(widget.Object, "spec")
	for name, value := range spec {
		wanted.Data[name] = fmt.Sprint(value)
	}
	object, exists, err := c.maps.GetStore().GetByKey(key)
	if err != nil {
		return err
	}
	client := c.clients.CoreV1().ConfigMaps(widget.GetNamespace())
	if !exists {
		klog.InfoS("creating the ConfigMap", "widget", widget.GetName())
		_, err = client.Create(ctx, wanted, metav1.CreateOptions{})
	} else if found := object.(*corev1.ConfigMap); !maps.Equal(found.Data, wanted.Data) {
		klog.InfoS("updating the ConfigMap", "widget", widget.GetName())
		wanted.ResourceVersion = found.ResourceVersion
		_, err = client.Update(ctx, wanted, metav1.UpdateOptions{})
	}
	return err
}
