package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// The roles of the operator are generated from operator/src/kubernetes/rbac.rs, and the end-to-end tests compare them with its requests
// (tests/kind/e2e/rights.py). These rules limit what the table may contain.
var permissionRules = []rule{
	{"no permission contains a wildcard", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			for _, role := range ofKind(objects, "Role", "ClusterRole") {
				if strings.Contains(fmt.Sprint(role["rules"]), "*") {
					r.errorf("%s: %s", set, role)
				}
				for _, rule := range listAt(role, "rules") {
					if len(stringsAt(rule, "verbs")) == 0 || len(stringsAt(rule, "resources")) == 0 || len(stringsAt(rule, "apiGroups")) == 0 {
						r.errorf("%s: %s: %v", set, role, rule)
					}
				}
			}
		}
	}},
	{"no role allows granting permissions, impersonation, or running commands in Pods", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			for _, role := range ofKind(objects, "Role", "ClusterRole") {
				for _, permission := range permissions(role) {
					for _, forbidden := range []string{"escalate", "bind", "impersonate", "deletecollection", "pods/exec", "roles", "nodes/proxy", "token"} {
						if strings.Contains(permission, forbidden) {
							r.errorf("%s: %s: %s", set, role, permission)
						}
					}
				}
			}
		}
	}},
	{"each binding refers to an existing role and a ServiceAccount of the chart", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			for _, binding := range ofKind(objects, "RoleBinding", "ClusterRoleBinding") {
				role := bound(objects, binding)
				subjects := listAt(binding, "subjects")
				account := stringAt(subjects, "name")
				if len(subjects) == 1 {
					account = stringAt(subjects[0], "namespace") + "/" + stringAt(subjects[0], "name")
				}
				accounts := ofKind(objects, "ServiceAccount")
				isAccount := func(object object) bool { return object.namespace()+"/"+object.name() == account }
				if role == nil || !slices.ContainsFunc(accounts, isAccount) {
					r.errorf("%s: %s: %v", set, binding, binding["roleRef"])
				}
			}
		}
	}},
	{"the operator has the same permissions in the whole cluster and in each of watchNamespaces", func(c *chart, r *report) {
		expected := permissions(operatorRole(c, "default", ""))
		if len(expected) < 50 {
			r.errorf("default: %v", expected)
		}
		for _, namespace := range []string{"a", "b"} {
			if found := permissions(operatorRole(c, "watch", namespace)); !slices.Equal(found, expected) {
				r.errorf("%s: %v", namespace, found)
			}
		}
	}},
	{"the operator writes only a default and the status of Registries, the status of RegistryBackups, the robots of teams, and finalizers of the other custom resources", func(c *chart, r *report) {
		allowed := []string{"roadstead.dev/registries/finalizers update", "roadstead.dev/registries patch",
			"roadstead.dev/registryrobots create", "roadstead.dev/registryrobots delete"}
		files, _ := filepath.Glob(filepath.Join(c.dir, "files", "crds", "*.yaml"))
		for _, file := range files {
			plural := strings.TrimSuffix(filepath.Base(file), ".yaml")
			allowed = append(allowed, "roadstead.dev/"+plural+"/status patch")
			if plural != "registries" && plural != "registrybackups" && plural != "registrypreloads" {
				allowed = append(allowed, "roadstead.dev/"+plural+" patch")
			}
		}
		for _, permission := range permissions(operatorRole(c, "default", "")) {
			verb := strings.Fields(permission)[1]
			if strings.HasPrefix(permission, "roadstead.dev/") && !slices.Contains(reads, verb) && !slices.Contains(allowed, permission) {
				r.errorf("%s", permission)
			}
		}
	}},
	{"the operator cannot create or change Pods, and can only patch and delete volume claims", func(c *chart, r *report) {
		allowed := []string{"/pods delete", "/persistentvolumeclaims patch", "/persistentvolumeclaims delete"}
		for _, permission := range permissions(operatorRole(c, "default", "")) {
			isPodOrClaim := strings.HasPrefix(permission, "/pods ") || strings.HasPrefix(permission, "/persistentvolumeclaims ")
			if isPodOrClaim && !slices.Contains(reads, strings.Fields(permission)[1]) && !slices.Contains(allowed, permission) {
				r.errorf("%s", permission)
			}
		}
	}},
	{"only with preloads.enabled the operator may create Pods, in one restricted namespace", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			var found, expected []string
			for _, role := range ofKind(objects, "Role", "ClusterRole") {
				if slices.Contains(permissions(role), "/pods create") {
					found = append(found, role.namespace())
				}
			}
			for _, created := range ofKind(objects, "Namespace") {
				if created.label("pod-security.kubernetes.io/enforce") == "restricted" {
					expected = append(expected, created.name())
				}
			}
			if !slices.Equal(found, expected) || (len(found) == 1) != (set == "preloads") {
				r.errorf("%s: the operator may create Pods in %v", set, found)
			}
		}
	}},
	{"only the operator's roles for registries and preloads allow deleting Secrets", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			for _, role := range ofKind(objects, "Role", "ClusterRole") {
				isOperators := slices.Contains(permissions(role), "roadstead.dev/registries get") && slices.Contains(permissions(role), "/secrets create")
				if !isOperators && role.namespace() != "roadstead-preloads" && slices.Contains(permissions(role), "/secrets delete") {
					r.errorf("%s: %s", set, role)
				}
			}
		}
	}},
	{"with watchNamespaces the operator may write only there, in its own namespace and in the one for nodes", func(c *chart, r *report) {
		expected := map[string][]string{
			"watch":                        {"a", "b", namespace},
			"bare":                         {"a", namespace},
			"everything in two namespaces": {"a", "b", namespace, "the-nodes"},
		}
		for set, namespaces := range expected {
			objects := c.rendered[set]
			var found []string
			for _, binding := range ofKind(objects, "RoleBinding", "ClusterRoleBinding") {
				if stringAt(listAt(binding, "subjects")[0], "name") == "node-trust" {
					continue
				}
				if binding.kind() == "RoleBinding" {
					found = append(found, binding.namespace())
				} else if writes(bound(objects, binding)) {
					r.errorf("%s: %s", set, binding)
				}
			}
			slices.Sort(found)
			if !slices.Equal(found, namespaces) {
				r.errorf("%s: the operator may write in %v", set, found)
			}
		}
	}},
	{"with watchNamespaces and without aggregate no ClusterRole allows writing", func(c *chart, r *report) {
		objects, err := c.render("watchNamespaces: [a, b]\nrbac: {aggregate: false}\nnodes: {enabled: true}")
		if err != nil {
			r.errorf("%v", err)
		}
		for _, role := range ofKind(objects, "ClusterRole") {
			if writes(role) {
				r.errorf("%s", role)
			}
		}
	}},
	{"cluster-wide objects are only read, and only with clusterReads", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			var found []string
			for _, binding := range ofKind(objects, "ClusterRoleBinding") {
				if strings.HasSuffix(binding.name(), "-reads") {
					found = permissions(bound(objects, binding))
				}
			}
			expected := []string{"/nodes list", "/persistentvolumes get", "storage.k8s.io/storageclasses get", "networking.k8s.io/ingressclasses list", "/namespaces get", "/namespaces list", "/namespaces watch"}
			if set == "bare" {
				expected = nil
			}
			if !slices.Equal(found, expected) {
				r.errorf("%s: %v", set, found)
			}
		}
		if found := ofKind(c.rendered["bare"], "ClusterRole", "ClusterRoleBinding"); len(found) != 0 {
			r.errorf("bare: %v", found)
		}
	}},
	{"the operator may write only its lease in its own namespace", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			for _, role := range ofKind(objects, "Role") {
				expected := []string{"coordination.k8s.io/leases create", "coordination.k8s.io/leases get roadstead-operator",
					"coordination.k8s.io/leases update roadstead-operator", "coordination.k8s.io/leases delete roadstead-operator"}
				if role.namespace() == namespace && !slices.Equal(permissions(role), expected) {
					r.errorf("%s: %s: %v", set, role, permissions(role))
				}
			}
		}
	}},
	{"the aggregated roles cover only the custom resources of Roadstead, and view is read-only", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			count := 0
			for _, role := range ofKind(objects, "ClusterRole") {
				views := role.label("rbac.authorization.k8s.io/aggregate-to-view") != ""
				if !views && role.label("rbac.authorization.k8s.io/aggregate-to-edit") == "" {
					continue
				}
				count++
				for _, permission := range permissions(role) {
					if !strings.HasPrefix(permission, "roadstead.dev/") {
						r.errorf("%s: %s: %s", set, role, permission)
					}
				}
				if role.label("rbac.authorization.k8s.io/aggregate-to-admin") == "" || views == writes(role) {
					r.errorf("%s: %s", set, role)
				}
			}
			if (count == 2) == (set == "bare") {
				r.errorf("%s: %d roles", set, count)
			}
		}
	}},
	{"each role has the same permissions for gates and exceptions as for policies", func(c *chart, r *report) {
		for set, objects := range c.rendered {
			for _, role := range ofKind(objects, "Role", "ClusterRole") {
				of := func(plural string) (found []string) {
					for _, permission := range permissions(role) {
						if rest, ok := strings.CutPrefix(permission, "roadstead.dev/"+plural); ok {
							found = append(found, rest)
						}
					}
					return found
				}
				for _, plural := range []string{"registrygates", "registryexceptions", "registrylimits"} {
					if !slices.Equal(of(plural), of("registrypolicies")) {
						r.errorf("%s: %s: %s: %v", set, role, plural, of(plural))
					}
				}
			}
		}
	}},
	{"without rbac.create no roles and bindings are rendered", func(c *chart, r *report) {
		objects, err := c.render("rbac: {create: false, aggregate: false}\nserviceAccount: {create: false, name: mine}")
		if err != nil {
			r.errorf("%v", err)
		}
		if found := ofKind(objects, "Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding", "ServiceAccount"); len(found) != 0 {
			r.errorf("%v", found)
		}
		for _, operator := range ofKind(objects, "Deployment") {
			if spec, _ := operator.pod(); stringAt(spec, "serviceAccountName") != "mine" {
				r.errorf("serviceAccount.name has no effect")
			}
		}
	}},
}

// Returns each permission of a role as `group/resource verb`, followed by its resource names.
func permissions(role object) []string {
	var found []string
	for _, rule := range listAt(role, "rules") {
		for _, group := range stringsAt(rule, "apiGroups") {
			for _, resource := range stringsAt(rule, "resources") {
				for _, verb := range stringsAt(rule, "verbs") {
					names := strings.Join(stringsAt(rule, "resourceNames"), ",")
					found = append(found, strings.TrimSpace(fmt.Sprintf("%s/%s %s %s", group, resource, verb, names)))
				}
			}
		}
	}
	return found
}

var reads = []string{"get", "list", "watch"}

func writes(role object) bool {
	return slices.ContainsFunc(permissions(role), func(permission string) bool {
		return !slices.Contains(reads, strings.Fields(permission)[1])
	})
}

func bound(objects []object, binding object) object {
	for _, role := range ofKind(objects, stringAt(binding, "roleRef", "kind")) {
		if role.name() == stringAt(binding, "roleRef", "name") && (role.kind() == "ClusterRole" || role.namespace() == binding.namespace()) {
			return role
		}
	}
	return nil
}

// Returns the operator's role for Registries.
func operatorRole(c *chart, set, namespace string) object {
	for _, role := range ofKind(c.rendered[set], "Role", "ClusterRole") {
		if role.namespace() == namespace && slices.Contains(permissions(role), "roadstead.dev/registries/status patch") {
			return role
		}
	}
	return nil
}
