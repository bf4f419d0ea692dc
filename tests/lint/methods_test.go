package lint

import (
	"go/ast"
	"strings"
	"testing"
)

const (
	methodsMax = 60                    // a type with more has several jobs
	apiClient  = "admin/client.Client" // has a method for each call of the API
)

func TestNoTypeKnowsEverything(t *testing.T) {
	methods := map[string]int{}
	for _, f := range tree(t) {
		if f.Go == nil || f.Generated || strings.HasSuffix(f.Path, "_test.go") {
			continue
		}
		for _, d := range f.Go.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv != nil {
				methods[f.Dir()+"."+receiver(fn)]++
			}
		}
	}
	if methods[apiClient] == 0 {
		t.Errorf("no method of %s was found", apiClient)
	}
	for name, n := range methods {
		if n > methodsMax && name != apiClient {
			t.Errorf("%s has %d methods, at most %d; make a part of some of them", name, n, methodsMax)
		}
	}
}
