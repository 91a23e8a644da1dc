// Package manifests validates the examples in deploy/kubernetes, and the overlays in the documentation, against the
// schemas of Kubernetes, Strimzi and the Prometheus Operator.
package manifests

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

const examples = "../../deploy/kubernetes"

// appendedZones stands for the Terraform module's output, which a user appends to an example's walbridge.yaml.
const appendedZones = `zones:
  - {name: us-east-1, url: "s3://walbridge-111122223333-us-east-1?region=us-east-1"}
`

// TestExamples validates every kustomization. Only step 3 may need buckets.
func TestExamples(t *testing.T) {
	var count int
	require.NoError(t, fs.WalkDir(os.DirFS(examples), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Base(path) != "kustomization.yaml" {
			return err
		}
		content, err := os.ReadFile(filepath.Join(examples, path))
		if bytes.Contains(content, []byte("kind: Kustomization")) {
			count++
			t.Run(filepath.Dir(path), func(t *testing.T) { testExample(t, filepath.Dir(path)) })
		}
		return err
	}))
	require.NotZero(t, count)
}

func testExample(t *testing.T, dir string) {
	resources := build(t, filepath.Join(examples, dir))
	assert.NotRegexp(t, `(image|reference): walbridge`, toYAML(t, resources), "an image without the registry")
	assert.NotRegexp(t, `(?i)storage.system.enable|selector.enable`, toYAML(t, resources), "only a command enables a feature")
	for _, resource := range resources.Resources() {
		if resource.GetKind() == "ConfigMap" && resource.GetName() != "walbridge-restore" {
			assert.Contains(t, []string{"daemon", "restore"}, filepath.Base(dir))
			checkConfiguration(t, resource.GetDataMap()["walbridge.yaml"]+appendedZones)
		}
		// Kafka's image turns the variables of a Service named kafka-walbridge-… into properties that stop the broker.
		if manifest := resource.MustYaml(); strings.Contains(manifest, "-javaagent:") {
			assert.Contains(t, manifest, " enableServiceLinks: false\n", "a pod with the agent")
		}
	}
}

var (
	agentProperty = regexp.MustCompile(`^(walbridge|rwsm|remote(\.log)?\.wal)\.`)
	// staticProperty matches the properties that the agent reads only at startup. Any other counts as dynamic.
	staticProperty = regexp.MustCompile(`^(walbridge\.daemon|rwsm\.config)\.`)
)

// checkKafkaResource returns an error if Strimzi could restart or upgrade the cluster unexpectedly.
func checkKafkaResource(manifest []byte) error {
	var resource struct {
		Spec struct {
			Kafka struct {
				Version string
				Config  map[string]any
			}
		}
	}
	if err := yaml.Unmarshal(manifest, &resource); err != nil {
		return err
	}
	for key := range resource.Spec.Kafka.Config {
		if agentProperty.MatchString(key) && !staticProperty.MatchString(key) {
			return fmt.Errorf("%s is dynamic, and Strimzi would restart all brokers whenever it changes", key)
		}
	}
	if resource.Spec.Kafka.Version == "" {
		return errors.New("the version of Kafka is not pinned")
	}
	return nil
}

func TestDynamicPropertiesAreRejected(t *testing.T) {
	for _, key := range []string{"walbridge.subnets", "walbridge.relay.topics", "remote.log.wal.storage.system.enable"} {
		assert.ErrorContains(t, checkKafkaResource(fmt.Appendf(nil, "spec: {kafka: {config: {%s: x}}}", key)), key+" is dynamic")
	}
}

// The restore has the broker's identity and volume, and accepts no loss.
func TestRestoreContainer(t *testing.T) {
	manifests := toYAML(t, build(t, filepath.Join(examples, "example-statefulset/restore")))
	for _, shared := range []string{"value: 5L6g3nShT-eMCtK--X86sw", "value: /var/lib/kafka/data/logs", "mountPath: /var/lib/kafka/data"} {
		assert.Equal(t, 2, strings.Count(manifests, shared+"\n"), shared)
	}
	assert.Contains(t, manifests, `ACCEPT_DATA_LOSS: "false"`)
}

// Each PodMonitor selects the pods of its workload, and one of their ports.
func TestPodMonitorsSelectWorkloads(t *testing.T) {
	dirByMonitor := map[string]string{"walbridge": "example-statefulset/daemon", "walbridge-exporter": "exporter", "walbridge-zones": "zones"}
	for _, resource := range build(t, filepath.Join(examples, "monitoring")).Resources() {
		var monitor monitoringv1.PodMonitor
		require.NoError(t, yaml.Unmarshal([]byte(resource.MustYaml()), &monitor))
		var workload struct {
			Spec struct{ Template corev1.PodTemplateSpec }
		}
		for _, candidate := range build(t, filepath.Join(examples, dirByMonitor[monitor.Name])).Resources() {
			if candidate.GetApiVersion() == "apps/v1" {
				require.NoError(t, yaml.Unmarshal([]byte(candidate.MustYaml()), &workload))
			}
		}
		var ports []string
		for _, container := range workload.Spec.Template.Spec.Containers {
			for _, port := range container.Ports {
				ports = append(ports, port.Name)
			}
		}
		assert.Subset(t, workload.Spec.Template.Labels, monitor.Spec.Selector.MatchLabels, monitor.Name)
		assert.Contains(t, ports, *monitor.Spec.PodMetricsEndpoints[0].Port, monitor.Name)
	}
}

// Only pods with Prometheus's label, in named namespaces, can connect to the exporter.
func TestExporterAdmitsOnlyPrometheus(t *testing.T) {
	var policy networkingv1.NetworkPolicy
	var exporter appsv1.Deployment
	for _, resource := range build(t, filepath.Join(examples, "exporter")).Resources() {
		if target := map[string]any{"NetworkPolicy": &policy, "Deployment": &exporter}[resource.GetKind()]; target != nil {
			require.NoError(t, yaml.Unmarshal([]byte(resource.MustYaml()), target))
		}
	}
	require.Len(t, policy.Spec.Ingress, 1)
	assert.Equal(t, exporter.Spec.Template.Labels, policy.Spec.PodSelector.MatchLabels)
	rule := policy.Spec.Ingress[0]
	assert.Equal(t, exporter.Spec.Template.Spec.Containers[0].Ports[0].Name, rule.Ports[0].Port.String())
	require.NotEmpty(t, rule.From, "a rule without peers admits all")
	for _, peer := range rule.From {
		assert.Equal(t, map[string]string{"app.kubernetes.io/name": "prometheus"}, peer.PodSelector.MatchLabels)
		if peer.NamespaceSelector != nil {
			assert.Contains(t, peer.NamespaceSelector.MatchLabels, corev1.LabelMetadataName)
		}
	}
}

// A node pool's template.pod and template.kafkaContainer each replace those of the Kafka resource, so every mount must
// have its volume in the pool.
func TestStrimziPoolIsSelfContained(t *testing.T) {
	var pools int
	for _, resource := range build(t, filepath.Join(examples, "example-strimzi/daemon")).Resources() {
		if resource.GetKind() != "KafkaNodePool" {
			continue
		}
		pools++
		var pool struct {
			Spec struct {
				Template struct {
					KafkaContainer corev1.Container
					Pod            corev1.PodSpec
				}
			}
		}
		require.NoError(t, yaml.Unmarshal([]byte(resource.MustYaml()), &pool))
		template := pool.Spec.Template
		require.Len(t, template.KafkaContainer.VolumeMounts, len(template.Pod.Volumes))
		for i, volume := range template.Pod.Volumes {
			require.Equal(t, volume.Name, template.KafkaContainer.VolumeMounts[i].Name)
		}
		require.NotEmpty(t, template.Pod.TopologySpreadConstraints)
		require.Contains(t, resource.MustYaml(), "reference: registry.example.com/walbridge-agent:")
		require.Regexp(t, `configMap:\s+name: walbridge-\w{10}`, resource.MustYaml(), "the generated ConfigMap")
	}
	require.NotZero(t, pools)
}

// overlayBlock matches a documented kustomization fragment. Its info string names the example that it applies to.
var overlayBlock = regexp.MustCompile("(?ms)^```yaml ([a-z/-]+)\n(.*?)^```")

func TestDocumentedOverlays(t *testing.T) {
	var found [][][]byte
	err := filepath.WalkDir("../../docs", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".md" {
			return err
		}
		text, err := os.ReadFile(path)
		found = append(found, overlayBlock.FindAllSubmatch(text, -1)...)
		return err
	})
	require.NoError(t, err)
	require.NotEmpty(t, found, "overlays in docs/")
	for _, m := range found {
		example, overlay := string(m[1]), string(m[2])
		name, _, _ := strings.Cut(overlay, "\n")
		t.Run(name, func(t *testing.T) {
			existing, err := os.ReadFile(filepath.Join(examples, example, "kustomization.yaml"))
			require.NoError(t, err)
			require.NotContains(t, string(existing), "\npatches:", "the pasted overlay would silently replace these patches")
			// Kustomize rejects absolute resource paths.
			dir, err := os.MkdirTemp(".", "overlay")
			require.NoError(t, err)
			defer os.RemoveAll(dir)
			kustomization := fmt.Sprintf("resources: [../%s/%s]\n%s", examples, example, overlay)
			require.NoError(t, os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(kustomization), 0o644))
			require.NotEqual(t, toYAML(t, build(t, filepath.Join(examples, example))), toYAML(t, build(t, dir)))
		})
	}
}

// build runs the equivalent of `kubectl kustomize` and validates every resource.
func build(t *testing.T, dir string) resmap.ResMap {
	t.Helper()
	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	require.NoError(t, err)
	for _, resource := range resources.Resources() {
		manifest, err := resource.AsYAML()
		require.NoError(t, err)
		if strings.HasPrefix(resource.GetApiVersion(), "kafka.strimzi.io/") {
			err = validateStrimzi(t, resource.GetKind(), manifest)
		} else {
			err = validateTyped(manifest)
		}
		if resource.GetKind() == "Kafka" {
			err = errors.Join(err, checkKafkaResource(manifest))
		}
		assert.NoError(t, err, "%s %s:\n%s", resource.GetKind(), resource.GetName(), manifest)
	}
	return resources
}

func toYAML(t *testing.T, resources resmap.ResMap) string {
	t.Helper()
	all, err := resources.AsYaml()
	require.NoError(t, err)
	return string(all)
}

// validateTyped decodes a resource of Kubernetes or the Prometheus Operator, rejecting unknown fields and invalid containers.
func validateTyped(manifest []byte) error {
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), appsv1.AddToScheme(scheme), policyv1.AddToScheme(scheme),
		networkingv1.AddToScheme(scheme), batchv1.AddToScheme(scheme), rbacv1.AddToScheme(scheme),
		monitoringv1.AddToScheme(scheme)); err != nil {
		return err
	}
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()
	object, _, err := decoder.Decode(manifest, nil, nil)
	if err != nil {
		return err
	}
	if set, ok := object.(*appsv1.StatefulSet); ok {
		return validateContainers(set)
	}
	return nil
}

func validateContainers(set *appsv1.StatefulSet) error {
	pod := set.Spec.Template.Spec
	volumes := map[string]bool{}
	for _, v := range pod.Volumes {
		volumes[v.Name] = true
	}
	for _, claim := range set.Spec.VolumeClaimTemplates {
		volumes[claim.Name] = true
	}
	for _, c := range append(pod.InitContainers, pod.Containers...) {
		if c.Image == "" {
			return fmt.Errorf("container %s has no image", c.Name)
		}
		for _, mount := range c.VolumeMounts {
			if !volumes[mount.Name] {
				return fmt.Errorf("container %s mounts undefined volume %s", c.Name, mount.Name)
			}
		}
	}
	return nil
}

// checkConfiguration runs `walbridge config check`.
func checkConfiguration(t *testing.T, configuration string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "walbridge.yaml")
	require.NoError(t, os.WriteFile(file, []byte(configuration), 0o644))
	cmd := exec.CommandContext(t.Context(), "../../bin/walbridge", "config", "check", file) // make build
	out, err := cmd.CombinedOutput()
	assert.NoError(t, err, "%s", out)
}

// validateStrimzi validates a manifest against the schema in Strimzi's CRD.
func validateStrimzi(t *testing.T, kind string, manifest []byte) error {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "./strimzi").CombinedOutput()
	require.NoError(t, err, "./strimzi: %s", out)
	content, err := os.ReadFile(filepath.Join("../../.cache/strimzi", kind+".yaml"))
	require.NoError(t, err)
	var definition struct {
		Spec struct {
			Versions []struct {
				Schema struct{ OpenAPIV3Schema map[string]any }
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(content, &definition))
	schema := definition.Spec.Versions[0].Schema.OpenAPIV3Schema
	disallowUnknownFields(schema)
	compiler := jsonschema.NewCompiler()
	require.NoError(t, compiler.AddResource("strimzi.json", schema))
	compiled, err := compiler.Compile("strimzi.json")
	require.NoError(t, err)
	asJSON, err := yaml.YAMLToJSONStrict(manifest)
	require.NoError(t, err)
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(asJSON))
	require.NoError(t, err)
	return compiled.Validate(value)
}

// disallowUnknownFields makes the schema reject unknown fields, like Kubernetes' strict field validation.
func disallowUnknownFields(schema map[string]any) {
	properties, _ := schema["properties"].(map[string]any)
	for _, property := range properties {
		disallowUnknownFields(property.(map[string]any))
	}
	if items, ok := schema["items"].(map[string]any); ok {
		disallowUnknownFields(items)
	}
	_, open := schema["additionalProperties"]
	if properties != nil && !open && schema["x-kubernetes-preserve-unknown-fields"] != true {
		schema["additionalProperties"] = false
	}
}
