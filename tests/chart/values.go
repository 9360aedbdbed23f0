package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var valueRules = []rule{
	{"helm lint is clean, with each set of values", func(c *chart, r *report) {
		for name, values := range sets {
			if _, err := c.call(withImage(values), "lint", "--strict", "--kube-version", "1.31.0", "--values", "-", c.dir); err != nil {
				r.errorf("%s: %v", name, err)
			}
		}
	}},
	{"the schema rejects unknown keys", func(c *chart, r *report) {
		for _, values := range []string{"colour: blue", "image: {name: x}", "monitoring: {rules: {enable: true}}", "nodes: {trust: true}",
			"imagePullSecrets: [{secret: x}]", "test: {registries: x}"} {
			refused(c, r, values, "dditional propert")
		}
	}},
	{"the schema rejects values with a wrong type or format", func(c *chart, r *report) {
		for _, values := range []string{"replicas: two", "replicas: -1", "watchNamespaces: a", "watchNamespaces: [a, a]", "watchNamespaces: [A_B]",
			"crds: {enabled: yes-please}", "image: {pullPolicy: Sometimes}", "image: {digest: 12ab}", "image: {repository: a b}",
			"commonLabels: {a: {b: c}}", "monitoring: {interval: soon}", "test: {registry: 1}", "nodes: {namespace: null}",
			"nodes: {mirrors: ['https://docker.io']}", "nodes: {mirrors: ['docker.io,quay.io']}",
			"nodes: {hostnames: [a/b/registry.example.com]}", "nodes: {hostnames: [/registry.example.com]}", "nodes: {hostnames: ['*/registry.example.com']}",
			"nodes: {certsDirectories: []}", "nodes: {certsDirectories: [/etc]}", "nodes: {certsDirectories: [etc/certs.d]}"} {
			refused(c, r, values, "")
		}
	}},
	{"without an image, rendering fails and names make deploy", func(c *chart, r *report) {
		for _, values := range []string{"image: {}", "image: {tag: a}", "image: {digest: 'sha256:" + digest + "'}",
			"image: {}\nreplicas: 0\nuses: {enabled: true, cluster: a, remote: {url: 'https://a.example.com', secretName: a}}"} {
			if _, err := c.render(values); err == nil || !strings.Contains(err.Error(), "make deploy IMAGE=") {
				r.errorf("%s: %v", values, err)
			}
		}
	}},
	{"the chart accepts the global values of a parent chart", func(c *chart, r *report) {
		if _, err := c.render("global: {imageRegistry: x}"); err != nil {
			r.errorf("%v", err)
		}
	}},
	{"values.yaml, schema and README list the same values", sameValues},
	{"each value has a comment", func(c *chart, r *report) {
		before := ""
		for _, line := range strings.Split(c.read(r, "charts", "roadstead", "values.yaml"), "\n") {
			text := strings.TrimSpace(line)
			if text != "" && !strings.HasPrefix(text, "#") && !strings.HasPrefix(before, "#") {
				r.errorf("%s", text)
			}
			before = text
		}
	}},
	{"unsupported versions of Kubernetes are rejected", func(c *chart, r *report) {
		if _, err := c.template(c.dir, "", "--kube-version", "1.30.9"); err == nil {
			r.errorf("1.30.9 is accepted")
		}
		for _, version := range []string{"1.31.0", "1.33.1-gke.1700", "1.35.8"} {
			if _, err := c.template(c.dir, "", "--kube-version", version); err != nil {
				r.errorf("%s: %v", version, err)
			}
		}
	}},
	{"appVersion matches Cargo.toml", func(c *chart, r *report) {
		found := regexp.MustCompile(`(?m)^version = "(.*)"`).FindStringSubmatch(c.read(r, "Cargo.toml"))
		if found == nil || !strings.Contains(c.read(r, "charts", "roadstead", "Chart.yaml"), "\nappVersion: "+found[1]+"\n") {
			r.errorf("Cargo.toml has %v", found)
		}
	}},
	{"the notes explain the first push", notes},
	{"no file of the chart is longer than 500 lines, except the CRDs", func(c *chart, r *report) {
		err := filepath.WalkDir(c.dir, func(path string, entry os.DirEntry, err error) error {
			if err != nil || entry.IsDir() || strings.Contains(path, "files/crds") {
				return err
			}
			text, err := os.ReadFile(path)
			if lines := strings.Count(string(text), "\n"); lines > 500 {
				r.errorf("%s has %d lines", path, lines)
			}
			return err
		})
		if err != nil {
			r.errorf("%v", err)
		}
	}},
}

func refused(c *chart, r *report, values, because string) {
	_, err := c.render(values)
	switch {
	case err == nil:
		r.errorf("accepted: %s", values)
	case !strings.Contains(err.Error(), "schema") || !strings.Contains(err.Error(), because):
		r.errorf("rejected for another reason: %s: %v", values, err)
	}
}

// Maps with keys that the user chooses. Their defaults are not listed as values.
var freeForm = []string{"podSecurityContext", "securityContext", "resources", "monitoring.dashboard.labels"}

func sameValues(c *chart, r *report) {
	var schema any
	if err := json.Unmarshal([]byte(c.read(r, "charts", "roadstead", "values.schema.json")), &schema); err != nil {
		r.errorf("values.schema.json: %v", err)
		return
	}
	written := readmeValues(c.read(r, "charts", "roadstead", "README.md"))
	var named []string
	var walk func(values map[string]any, schema any, path string)
	walk = func(values map[string]any, schema any, path string) {
		properties, _ := valueAt(schema, "properties").(map[string]any)
		for key := range properties {
			if _, ok := values[key]; !ok && path+key != "global" {
				r.errorf("only in the schema: %s%s", path, key)
			}
		}
		for key, value := range values {
			here := path + key
			if properties[key] == nil {
				r.errorf("not in the schema: %s", here)
			}
			if fields, ok := value.(map[string]any); ok && len(fields) > 0 && !slices.Contains(freeForm, here) {
				walk(fields, properties[key], here+".")
				continue
			}
			named = append(named, here)
			if !slices.Contains(written, here) {
				r.errorf("not in the table of README.md: %s", here)
			}
		}
	}
	walk(c.values, schema, "")
	for _, value := range written {
		if !slices.Contains(named, value) {
			r.errorf("only in README.md: %s", value)
		}
	}
}

// Returns the first column of the table of values.
func readmeValues(readme string) []string {
	var found []string
	_, table, _ := strings.Cut(readme, "\n## Values\n")
	for _, line := range strings.Split(table, "\n") {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			for _, match := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(cells[1], -1) {
				found = append(found, match[1])
			}
		}
	}
	return found
}

// Helm prints notes only with access to a cluster. So this renders them as the text of an object, in a copy of the chart.
func notes(c *chart, r *report) {
	dir, err := os.MkdirTemp("", "chart")
	if err != nil {
		r.errorf("%v", err)
		return
	}
	defer os.RemoveAll(dir)
	err = os.CopyFS(filepath.Join(dir, "chart"), os.DirFS(c.dir))
	text := c.read(r, "charts", "roadstead", "templates", "NOTES.txt")
	put := func(path, text string) {
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "chart", path), []byte(text), 0o600)
		}
	}
	put("notes.txt", text)
	put("templates/notes.yaml", "kind: Notes\nmetadata: {name: notes}\ntext: |\n  {{- tpl (.Files.Get \"notes.txt\") . | nindent 2 }}\n")
	if err != nil {
		r.errorf("%v", err)
		return
	}
	for name, values := range sets {
		rendered, err := c.template(filepath.Join(dir, "chart"), values, "--show-only", "templates/notes.yaml")
		if err != nil {
			r.errorf("%s: %v", name, err)
			continue
		}
		objects, err := parse(rendered)
		if err != nil || len(objects) != 1 {
			r.errorf("%s: %v", name, err)
			continue
		}
		notes := stringAt(objects[0], "text")
		for _, step := range []string{"kubectl apply", "kind: Registry", "kind: RegistryUser", "configmap images-ca", "docker login", "docker push", "crane copy", "helm test"} {
			if !strings.Contains(notes, step) {
				r.errorf("%s: %q is missing in:\n%s", name, step, notes)
			}
		}
		if strings.Contains(notes, "anonymous") {
			r.errorf("%s: the notes open the registry:\n%s", name, notes)
		}
		example(r, name, notes, strings.Contains(values, "imagePullSecrets"))
	}
}

// The example in the notes is one Registry, in a complete here-document. It has pull secrets if the operator does.
func example(r *report, name, notes string, needsLogin bool) {
	_, text, _ := strings.Cut(notes, "<<EOF\n")
	text, _, _ = strings.Cut(text, "\nEOF\n")
	objects, err := parse(text)
	if err == nil && (len(objects) != 1 || valueAt(objects[0], "spec", "storage", "claim") == nil) {
		r.errorf("%s: no Registry on a claim: %v", name, objects)
	} else if err != nil {
		r.errorf("%s: %v", name, err)
	} else if secrets := listAt(objects[0], "spec", "pods", "imagePullSecrets"); (len(secrets) > 0) != needsLogin {
		r.errorf("%s: the Registry has the pull secrets %v", name, secrets)
	}
}
