package operator

import (
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/hubtest"
	"github.com/weirstor/weir/tests/testenv"
)

// The rules also hold if the gateways reach the node over a bad line.
//
//weir:full-only
func TestRandomOperatorOnABadLine(t *testing.T) {
	network := harness.InHub(node)
	if network == nil {
		testenv.NeedRoot(t, "create network namespaces")
		testenv.Need(t, "ip", "nft")
		binary, err := harness.Build(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		hubtest.Rerun(t, t.Context(), binary, node)
		return
	}

	line, err := network.NewLine(t.Context(), node, harness.BadLine, testenv.Seed(t))
	if err != nil {
		t.Fatal(err)
	}

	TestRandomOperator(t)
	if err := line.Close(); err != nil || line.Out.Bytes.Load() == 0 {
		t.Errorf("the line has carried %d bytes; closing it: %v", line.Out.Bytes.Load(), err)
	}
}

// acrossLine moves the node to the far end of the line, if the test has one. The node's API and its
// clones are reached beside the line.
func acrossLine(spec harness.Spec) harness.Spec {
	network := harness.InHub(node)
	if network == nil {
		return spec
	}

	address := slices.IndexFunc(spec.Args, func(arg string) bool { return arg == "--listen" || arg == "--providers" }) + 1
	spec.Args[address] = harness.FarAddress + ":8481"
	if spec.Args[0] != "provider" {
		return spec
	}

	for i, arg := range spec.Args {
		spec.Args[i] = strings.Replace(arg, "127.0.0.1", network.Address(node), 1)
	}
	words := network.On(node, append([]string{spec.Binary}, spec.Args...)...)
	spec.Binary, spec.Args = words[0], words[1:]
	return spec
}
