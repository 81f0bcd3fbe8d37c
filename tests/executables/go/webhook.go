package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"

	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/klog/v2"
)

// serveWebhook uses the port and the files that controller-runtime uses.
func serveWebhook() {
	folder := filepath.Join(os.TempDir(), "k8s-webhook-server", "serving-certs")
	http.HandleFunc("/default", setDefaultColor)
	klog.Exit(http.ListenAndServeTLS(":9443", filepath.Join(folder, "tls.crt"), filepath.Join(folder, "tls.key"), nil))
}

func setDefaultColor(writer http.ResponseWriter, request *http.Request) {
	var review admissionv1.AdmissionReview
	var widget struct{ Spec struct{ Color string } }
	if json.NewDecoder(request.Body).Decode(&review) != nil || review.Request == nil ||
		json.Unmarshal(review.Request.Object.Raw, &widget) != nil {
		http.Error(writer, "not the review of a Widget", http.StatusBadRequest)
		return
	}
	review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
	if widget.Spec.Color == "" {
		patchType := admissionv1.PatchTypeJSONPatch
		review.Response.PatchType = &patchType
		review.Response.Patch = []byte(`[{"op": "add", "path": "/spec/color", "value": "grey"}]`)
	}
	review.Request = nil
	writer.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(writer).Encode(review); err != nil {
		klog.ErrorS(err, "cannot answer the apiserver")
	}
}
