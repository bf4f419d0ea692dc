package lint

import "testing"

// linked returns the packages of this module that the product code of some packages links, each
// with one chain of imports that leads to it.
func linked(t *testing.T, from func(pkg string) bool) map[string]string {
	imports := map[string][]string{}
	for _, f := range tree(t) {
		if f.Go != nil && !f.TestCode() {
			imports[f.Dir()] = append(imports[f.Dir()], f.Imports()...)
		}
	}

	chains := map[string]string{}
	var follow func(pkg, chain string)
	follow = func(pkg, chain string) {
		if chains[pkg] != "" {
			return
		}
		chains[pkg] = chain
		for _, next := range imports[pkg] {
			follow(next, chain+" > "+next)
		}
	}

	for pkg := range imports {
		if from(pkg) {
			follow(pkg, pkg)
		}
	}

	return chains
}

// The table in doc.go covers direct imports. This test also covers indirect ones.
func TestProviderLinksNoWritePath(t *testing.T) {
	table := table(t)
	for pkg, chain := range linked(t, func(pkg string) bool { return under(pkg, "raftstore") }) {
		if !table.Allows("raftstore", pkg) {
			t.Errorf("the provider links %s: %s", pkg, chain)
		}
	}
}

// Package durable imports Pebble, which other programs should not have to build for the sake of the
// API client.
func TestClientLinksNoStorageCode(t *testing.T) {
	if chain := linked(t, func(pkg string) bool { return pkg == "admin/client" })["intercept/durable"]; chain != "" {
		t.Errorf("the API client links Pebble: %s", chain)
	}
}
