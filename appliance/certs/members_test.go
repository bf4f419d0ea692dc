package certs

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
)

// TestSaveMembers checks that the list is replaced atomically, so that a partial file never exists.
func TestSaveMembers(t *testing.T) {
	dir := t.TempDir()
	if err := SaveMembers(durable.Files{}, dir, []string{"a:1", "b:2"}); err != nil {
		t.Fatal(err)
	}

	before := filepath.Join(dir, "before") // the file of the first list
	if err := os.Link(filepath.Join(dir, membersFile), before); err != nil {
		t.Fatal(err)
	}
	if err := SaveMembers(durable.Files{}, dir, []string{"c:3"}); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(before); err != nil || string(b) != "a:1\nb:2\n" {
		t.Errorf("the old list was written over: %q, %v", b, err)
	}
	if now, err := Members(dir); err != nil || !slices.Equal(now, []string{"c:3"}) {
		t.Errorf("members %v, %v", now, err)
	}
}
