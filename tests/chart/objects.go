package main

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

var objectRules = []rule{
	{"every object has a name, the labels of the chart, and a namespace if it is namespaced", func(c *chart, r *report) {
		clusterwide := []string{"CustomResourceDefinition", "ClusterRole", "ClusterRoleBinding", "Namespace", "ValidatingAdmissionPolicy",
			"ValidatingAdmissionPolicyBinding", "PriorityClass"}
		for set, objects := range c.rendered {
			seen := map[string]bool{}
			for _, object := range objects {
				if seen[object.String()] {
					r.errorf("%s: %s is rendered twice", set, object)
				}
				seen[object.String()] = true
				if object.name() == "" || len(object.name()) > 63 || object.label("app.kubernetes.io/instance") != release {
					r.errorf("%s: %s", set, object)
				}
				if (object.namespace() == "") != slices.Contains(clusterwide, object.kind()) {
					r.errorf("%s: %s: wrong namespace", set, object)
				}
				if set == "everything" && object.label("team") != "images" {
					r.errorf("%s: %s lacks a label of commonLabels", set, object)
				}
			}
		}
	}},
	{"two releases in two namespaces share no cluster-wide objects except the CRDs", func(c *chart, r *report) {
		text, err := c.call(withImage("nodes: {enabled: true, namespace: other}"), "template", release, c.dir, "--namespace", "elsewhere",
			"--kube-version", "1.31.0", "--values", "-")
		if err != nil {
			r.errorf("%v", err)
			return
		}
		others, err := parse(text)
		if err != nil {
			r.errorf("%v", err)
		}
		for _, other := range others {
			for _, object := range c.rendered["everything"] {
				if object.String() == other.String() && object.kind() != "CustomResourceDefinition" {
					r.errorf("%s", object)
				}
			}
		}
	}},
	{"all Pods comply with the Pod Security Standard restricted", func(c *chart, r *report) {
		count := 0
		for set, objects := range c.rendered {
			for _, object := range objects {
				if spec, _ := object.pod(); spec != nil {
					count++
					for _, violation := range restrictedViolations(spec) {
						r.errorf("%s: %s: %s", set, object, violation)
					}
				}
			}
		}
		if count < len(sets) {
			r.errorf("only %d objects create Pods", count)
		}
	}},
	{"containers have a read-only root file system, and requests and limits for memory", func(c *chart, r *report) {
		containers(c, func(where string, container any) {
			if valueAt(container, "securityContext", "readOnlyRootFilesystem") != true {
				r.errorf("%s: the root file system is writable", where)
			}
			if stringAt(container, "resources", "requests", "memory") == "" || stringAt(container, "resources", "limits", "memory") == "" {
				r.errorf("%s: no request or limit for memory", where)
			}
		})
	}},
	{"all containers use one image, and the operator uses it for registries", func(c *chart, r *report) {
		expected := map[string]string{"everything": "registry.example.com/roadstead@sha256:" + digest}
		containers(c, func(where string, container any) {
			set, _, _ := strings.Cut(where, ":")
			image := expected[set]
			if image == "" {
				image = repository + ":0.5.0"
			}
			if stringAt(container, "image") != image {
				r.errorf("%s runs %s", where, stringAt(container, "image"))
			}
			if actual := variable(container, "ROADSTEAD_IMAGE"); stringAt(container, "name") == "operator" && stringAt(actual, "value") != image {
				r.errorf("%s: ROADSTEAD_IMAGE is %v", where, actual)
			}
		})
		objects, err := c.render("image: {repository: " + repository + ", tag: 9.9.9}")
		if err != nil {
			r.errorf("%v", err)
		}
		for _, object := range ofKind(objects, "Deployment") {
			if spec, _ := object.pod(); stringAt(listAt(spec, "containers")[0], "image") != repository+":9.9.9" {
				r.errorf("image.tag has no effect")
			}
		}
	}},
	{"the Deployment sets every environment variable that the operator reads", func(c *chart, r *report) {
		read := regexp.MustCompile(`env = "([A-Z_]+)"`).FindAllStringSubmatch(c.read(r, "operator", "src", "cli", "mod.rs"), -1)
		if len(read) < 6 {
			r.errorf("found only %v in operator/src/cli/mod.rs", read)
		}
		operators(c, func(set string, operator object) {
			spec, _ := operator.pod()
			for _, match := range read {
				// LISTEN keeps its default, which the probes and the port use.
				if match[1] != "LISTEN" && variable(listAt(spec, "containers")[0], match[1]) == nil {
					r.errorf("%s: %s is not set", set, match[1])
				}
			}
		})
	}},
	{"the operator watches the namespaces in watchNamespaces", func(c *chart, r *report) {
		expected := map[string]string{"watch": "a,b", "bare": "a", "everything in two namespaces": "a,b"}
		operators(c, func(set string, operator object) {
			spec, _ := operator.pod()
			actual := variable(listAt(spec, "containers")[0], "WATCH_NAMESPACES")
			if stringAt(actual, "value") != expected[set] {
				r.errorf("%s: %v", set, actual)
			}
		})
	}},
	{"only the operator's Pods have the label that the NetworkPolicies of registries allow", func(c *chart, r *report) {
		if !strings.Contains(c.read(r, "operator", "src", "registry", "build", "network_policy.rs"), `"app.kubernetes.io/name": "roadstead-operator"`) {
			r.errorf("operator/src/registry/build/network_policy.rs selects something else")
		}
		for set, objects := range c.rendered {
			for _, object := range objects {
				spec, metadata := object.pod()
				isOperator := stringAt(metadata, "labels", "app.kubernetes.io/name") == "roadstead-operator"
				if spec != nil && isOperator != (object.kind() == "Deployment") {
					r.errorf("%s: %s", set, object)
				}
			}
		}
	}},
	{"the selector of the Deployment does not depend on version or labels", func(c *chart, r *report) {
		operators(c, func(set string, operator object) {
			selector := valueAt(operator, "spec", "selector", "matchLabels")
			expected := map[string]any{"app.kubernetes.io/name": "roadstead-operator", "app.kubernetes.io/instance": release}
			if !reflect.DeepEqual(selector, expected) {
				r.errorf("%s: %v", set, selector)
			}
		})
	}},
	{"the operator's Pods run on different nodes, and leave an unreachable node within 10 s", func(c *chart, r *report) {
		check := func(where string, objects []object, expected string) {
			for _, operator := range ofKind(objects, "Deployment") {
				spec, _ := operator.pod()
				seconds := map[string]any{}
				for _, toleration := range listAt(spec, "tolerations") {
					seconds[stringAt(toleration, "key")] = valueAt(toleration, "tolerationSeconds")
				}
				found := fmt.Sprint(seconds["node.kubernetes.io/not-ready"], seconds["node.kubernetes.io/unreachable"])
				preferred := listAt(spec, "affinity", "podAntiAffinity", "preferredDuringSchedulingIgnoredDuringExecution")
				if found != expected || valueAt(operator, "spec", "replicas") != float64(2) || len(preferred) != 1 ||
					fmt.Sprint(stringsAt(preferred[0], "podAffinityTerm", "matchLabelKeys")) != "[pod-template-hash]" {
					r.errorf("%s: %s, %v", where, found, preferred)
				}
			}
		}
		for set, objects := range c.rendered {
			check(set, objects, "10 10")
		}
		for values, expected := range map[string]string{
			"tolerations: [{operator: Exists}]": "<nil> <nil>",
			"tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute}]": "10 <nil>",
			"tolerations: [{operator: Exists, effect: NoSchedule}]":                                     "10 10",
		} {
			objects, err := c.render(values)
			if err != nil {
				r.errorf("%v", err)
			}
			check(values, objects, expected)
		}
	}},
	{"the CRDs match their files, remain after an uninstall, and can be disabled", kinds},
	{"deletion protection rejects deletions, with a message that says how to disable it", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			policies := ofKind(objects, "ValidatingAdmissionPolicy")
			if len(policies) != len(ofKind(objects, "ValidatingAdmissionPolicyBinding")) || (len(policies) == 1) == (set == "bare") {
				r.errorf("%s: %d policies", set, len(policies))
			}
			for _, policy := range policies {
				rules := listAt(policy, "spec", "matchConstraints", "resourceRules")
				validations := listAt(policy, "spec", "validations")
				if len(rules) != 1 || len(validations) != 1 || fmt.Sprint(stringsAt(rules[0], "operations")) != "[DELETE]" ||
					fmt.Sprint(stringsAt(rules[0], "resources")) != "[registries]" || stringAt(policy, "spec", "failurePolicy") != "Fail" ||
					!strings.Contains(stringAt(validations[0], "messageExpression"), `{"spec":{"deletionProtection":false}}`) {
					r.errorf("%s: %v", set, policy["spec"])
				}
			}
			for _, binding := range ofKind(objects, "ValidatingAdmissionPolicyBinding") {
				if stringAt(binding, "spec", "policyName") != policies[0].name() || fmt.Sprint(stringsAt(binding, "spec", "validationActions")) != "[Deny]" {
					r.errorf("%s: %v", set, binding["spec"])
				}
			}
		}
	}},
	{"the Helm test is rendered only if a Registry is named, trusts its CA, and is in the namespace of the release", func(c *chart, r *report) {
		expected := map[string]string{
			"everything":                   "https://images.pictures.svc pictures/images-ca",
			"everything in two namespaces": "https://images." + namespace + ".svc " + namespace + "/images-ca",
		}
		for set, objects := range c.rendered {
			pods, found := ofKind(objects, "Pod"), ""
			if len(pods) == 1 && stringAt(pods[0], "metadata", "annotations", "helm.sh/hook") == "test" {
				spec, _ := pods[0].pod()
				arguments := stringsAt(listAt(spec, "containers")[0], "args")
				found = arguments[1] + " " + arguments[3]
				if pods[0].namespace() != namespace {
					r.errorf("%s: the Pod is in %s", set, pods[0].namespace())
				}
			}
			if found != expected[set] {
				r.errorf("%s: %s", set, found)
			}
		}
		objects, err := c.render("test: {registry: images, hostname: \"registry.example.com:8443\"}")
		if err != nil || len(ofKind(objects, "Pod")) != 1 {
			r.errorf("%d pods: %v", len(ofKind(objects, "Pod")), err)
			return
		}
		spec, _ := ofKind(objects, "Pod")[0].pod()
		if arguments := stringsAt(listAt(spec, "containers")[0], "args"); arguments[1] != "https://registry.example.com:8443" {
			r.errorf("test.hostname has no effect: %v", arguments)
		}
	}},
}

func operators(c *chart, check func(set string, operator object)) {
	for set, objects := range c.rendered {
		for _, operator := range ofKind(objects, "Deployment") {
			check(set, operator)
		}
	}
}

func containers(c *chart, check func(where string, container any)) {
	for set, objects := range c.rendered {
		for _, object := range objects {
			spec, _ := object.pod()
			for _, container := range listAt(spec, "containers") {
				check(fmt.Sprintf("%s: %s", set, object), container)
			}
		}
	}
}

func variable(container any, name string) any {
	for _, variable := range listAt(container, "env") {
		if stringAt(variable, "name") == name {
			return variable
		}
	}
	return nil
}

// Returns the violations of the Pod Security Standard restricted.
func restrictedViolations(spec any) []string {
	var violations []string
	reportIf := func(violation string, isViolated bool) {
		if isViolated {
			violations = append(violations, violation)
		}
	}
	either := func(container any, field string) any {
		if value := valueAt(container, "securityContext", field); value != nil {
			return value
		}
		return valueAt(spec, "securityContext", field)
	}
	for _, field := range []string{"hostNetwork", "hostPID", "hostIPC"} {
		reportIf(field, valueAt(spec, field) == true)
	}
	for _, volume := range listAt(spec, "volumes") {
		reportIf("hostPath volume", valueAt(volume, "hostPath") != nil)
	}
	all := slices.Concat(listAt(spec, "containers"), listAt(spec, "initContainers"))
	reportIf("no container", len(all) == 0)
	for _, container := range all {
		profile, _ := either(container, "seccompProfile").(map[string]any)
		reportIf("seccompProfile", stringAt(profile, "type") != "RuntimeDefault")
		reportIf("runAsNonRoot", either(container, "runAsNonRoot") != true)
		reportIf("runAsUser", either(container, "runAsUser") == float64(0))
		reportIf("allowPrivilegeEscalation", valueAt(container, "securityContext", "allowPrivilegeEscalation") != false)
		reportIf("privileged", valueAt(container, "securityContext", "privileged") == true)
		reportIf("capabilities", fmt.Sprint(stringsAt(container, "securityContext", "capabilities", "drop")) != "[ALL]" ||
			listAt(container, "securityContext", "capabilities", "add") != nil)
		for _, port := range listAt(container, "ports") {
			reportIf("hostPort", valueAt(port, "hostPort") != nil)
		}
	}
	return violations
}

func kinds(c *chart, r *report) {
	files, _ := filepath.Glob(filepath.Join(c.dir, "files", "crds", "*.yaml"))
	if len(files) < 10 {
		r.errorf("files/crds has %v", files)
	}
	for set, objects := range c.rendered {
		crds := ofKind(objects, "CustomResourceDefinition")
		expected := len(files)
		if set == "bare" {
			expected = 0
		}
		if len(crds) != expected {
			r.errorf("%s: %d of %d CRDs", set, len(crds), expected)
		}
		for _, crd := range crds {
			if stringAt(crd, "metadata", "annotations", "helm.sh/resource-policy") != "keep" {
				r.errorf("%s: %s would be deleted with the chart", set, crd)
			}
			plural := stringAt(crd, "spec", "names", "plural")
			text, err := os.ReadFile(filepath.Join(c.dir, "files", "crds", plural+".yaml"))
			var file object
			if err == nil {
				err = yaml.Unmarshal(text, &file)
			}
			if err != nil || !reflect.DeepEqual(file["spec"], crd["spec"]) || crd.name() != plural+".roadstead.dev" {
				r.errorf("%s: %s differs from its file: %v", set, crd, err)
			}
			if entry := "name: " + crd.name() + "\n"; !strings.Contains(c.read(r, "charts", "roadstead", "Chart.yaml"), entry) {
				r.errorf("Chart.yaml does not list %s", crd.name())
			}
		}
	}
}
