// Package kubernetes checks the guide's manifest against the types of the Kubernetes API.
package kubernetes

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
)

const manifestPath = "../../sim/squall/guide/recipes/kubernetes-job.yml"

// decode rejects unknown, duplicate and mistyped fields, as the API server does for kubectl.
func decode(document []byte) (runtime.Object, error) {
	scheme := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(batchv1.AddToScheme, corev1.AddToScheme)
	if err := builder.AddToScheme(scheme); err != nil {
		return nil, err
	}
	options := json.SerializerOptions{Yaml: true, Strict: true}
	serializer := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, options)
	object, _, err := serializer.Decode(document, nil, nil)
	return object, err
}

// check returns the first problem of a manifest that has a claim and a Job.
func check(manifest []byte) error {
	var claim *corev1.PersistentVolumeClaim
	var job *batchv1.Job
	for document := range bytes.SplitSeq(manifest, []byte("\n---\n")) {
		object, err := decode(document)
		if err != nil {
			return err
		}
		switch object := object.(type) {
		case *corev1.PersistentVolumeClaim:
			claim = object
		case *batchv1.Job:
			job = object
		}
	}
	if claim == nil || job == nil || job.Name == "" || len(job.Spec.Template.Spec.Containers) != 1 {
		return fmt.Errorf("expected a claim, and a named Job with one container")
	}
	pod := job.Spec.Template.Spec
	return cmp.Or(checkShards(job.Spec), checkPrivileges(pod), checkResults(pod, claim))
}

func checkPrivileges(pod corev1.PodSpec) error {
	security := cmp.Or(pod.Containers[0].SecurityContext, &corev1.SecurityContext{})
	switch {
	case security.SeccompProfile == nil || security.SeccompProfile.Type != corev1.SeccompProfileTypeUnconfined:
		return fmt.Errorf("seccompProfile is not Unconfined")
	case security.AppArmorProfile == nil || security.AppArmorProfile.Type != corev1.AppArmorProfileTypeUnconfined:
		return fmt.Errorf("appArmorProfile is not Unconfined")
	case security.ProcMount == nil || *security.ProcMount != corev1.UnmaskedProcMount:
		return fmt.Errorf("procMount is not Unmasked")
	case pod.HostUsers == nil || *pod.HostUsers:
		return fmt.Errorf("procMount needs hostUsers: false")
	}
	return nil
}

func checkShards(spec batchv1.JobSpec) error {
	pod := spec.Template.Spec
	switch {
	// The default, Always, is invalid in a Job, and OnFailure would retry a shard.
	case pod.RestartPolicy != corev1.RestartPolicyNever:
		return fmt.Errorf("restartPolicy is %q", pod.RestartPolicy)
	case spec.CompletionMode == nil || *spec.CompletionMode != batchv1.IndexedCompletion:
		return fmt.Errorf("completionMode is not Indexed")
	// backoffLimit would count the failures of all shards together, and stop the others.
	case spec.BackoffLimitPerIndex == nil || *spec.BackoffLimitPerIndex != 0 || spec.BackoffLimit != nil:
		return fmt.Errorf("expected backoffLimitPerIndex: 0, and no backoffLimit")
	case spec.Completions == nil || option(pod, "--shard") != fmt.Sprintf("auto/%d", *spec.Completions):
		return fmt.Errorf("--shard does not match completions")
	}
	return nil
}

func checkResults(pod corev1.PodSpec, claim *corev1.PersistentVolumeClaim) error {
	if !slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteMany) {
		return fmt.Errorf("the shards cannot share the claim without ReadWriteMany")
	}
	out := option(pod, "--out")
	for _, mount := range pod.Containers[0].VolumeMounts {
		for _, volume := range pod.Volumes {
			source := volume.PersistentVolumeClaim
			if volume.Name == mount.Name && source != nil && source.ClaimName == claim.Name &&
				strings.HasPrefix(out, mount.MountPath+"/") && strings.Contains(out, "$(JOB_COMPLETION_INDEX)") {
				return nil
			}
		}
	}
	return fmt.Errorf("--out %s is not the shard's own directory on the claim", out)
}

// option returns the value of an option in the command of the pod's container.
func option(pod corev1.PodSpec, name string) string {
	command := pod.Containers[0].Command
	index := slices.Index(command, name)
	if index < 0 || index+1 == len(command) {
		return ""
	}
	return command[index+1]
}

func readManifest(t *testing.T) []byte {
	t.Helper()
	manifest, err := os.ReadFile(manifestPath)
	if err != nil {
		t.Fatal(err)
	}
	return manifest
}

func TestManifestRunsEachShardOnceAndKeepsItsResults(t *testing.T) {
	if err := check(readManifest(t)); err != nil {
		t.Fatal(err)
	}
}

func TestMistakesAreRejected(t *testing.T) {
	for _, mistake := range []struct{ right, wrong, message string }{
		{"kind: Job", "", "'Kind' is missing"},
		{"restartPolicy: Never", "", "restartPolicy"},
		{"restartPolicy", "restartpolicy", "unknown field"},
		{`"True"`, "true", "cannot unmarshal bool"},
		{"backoffLimitPerIndex", "backoffLimit", "no backoffLimit"},
		{"completions: 8", "completions: 9", "--shard"},
		{"mountPath: /results", "mountPath: /data", "--out"},
		{"Unconfined", "RuntimeDefault", "seccompProfile"},
		{"appArmorProfile", "#", "appArmorProfile"},
		{"Unmasked", "Default", "procMount"},
		{"hostUsers: false", "", "hostUsers"},
	} {
		err := check(bytes.Replace(readManifest(t), []byte(mistake.right), []byte(mistake.wrong), 1))
		if err == nil || !strings.Contains(err.Error(), mistake.message) {
			t.Errorf("with %q for %q: got %v, want %q", mistake.wrong, mistake.right, err, mistake.message)
		}
	}
}
