// Package v1 has the kind Cache: Redis servers, of which one is the primary.
package v1

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/scheme"
)

// AddToScheme registers the kinds of this package.
var AddToScheme = (&scheme.Builder{GroupVersion: schema.GroupVersion{Group: "example.com", Version: "v1"}}).
	Register(&Cache{}, &CacheList{}).AddToScheme

// CacheSpec is what a user wants.
type CacheSpec struct {
	Servers int32 `json:"servers,omitempty"`
	// The number of the server that the others follow. To change it starts a failover.
	Primary int32 `json:"primary"`
}

// CacheStatus is what the operator has done and seen.
type CacheStatus struct {
	// The pod that it has made the primary.
	Primary string `json:"primary,omitempty"`
	// The role that each server reports.
	Roles []string `json:"roles,omitempty"`
}

// Cache is a group of Redis servers.
type Cache struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              CacheSpec   `json:"spec"`
	Status            CacheStatus `json:"status"`
}

// CacheList is a list of them.
type CacheList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []Cache `json:"items"`
}

// DeepCopyObject implements runtime.Object.
func (cache *Cache) DeepCopyObject() runtime.Object {
	out := *cache
	out.ObjectMeta, out.Status.Roles = *cache.ObjectMeta.DeepCopy(), slices.Clone(cache.Status.Roles)
	return &out
}

// DeepCopyObject implements runtime.Object.
func (list *CacheList) DeepCopyObject() runtime.Object {
	out := CacheList{TypeMeta: list.TypeMeta, ListMeta: *list.ListMeta.DeepCopy()}
	for _, item := range list.Items {
		out.Items = append(out.Items, *item.DeepCopyObject().(*Cache))
	}
	return &out
}
