package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func readGroups(t *testing.T, text string) (Config, error) {
	c, path := Default(), filepath.Join(t.TempDir(), "up.yaml")
	if err := errors.Join(os.WriteFile(path, []byte("data: /d\n"+text), 0o600), c.ReadFile(path)); err != nil {
		return c, err
	}
	return c, c.CheckUp()
}

func TestGroups(t *testing.T) {
	c, err := readGroups(t, "volumes: [v:1M, mail/box:1M]\ngroups:\n- spare\n- name: shop\n  weight: 300\n  volumes: [web:2M]\n")
	want := []Volume{{"v", "main", 1 << 20, 512}, {"box", "mail", 1 << 20, 512}, {"web", "shop", 2 << 20, 512}}
	if err != nil || !slices.Equal(c.AllVolumes(), want) || fmt.Sprint(c.GroupNames()) != "[mail main shop spare]" || c.Group("shop").Weight != 300 {
		t.Errorf("%+v in %v: %v", c.AllVolumes(), c.GroupNames(), err)
	}

	many := "groups:\n"
	for i := range GroupsMax {
		many += fmt.Sprintf("- g%d\n", i)
	}

	for text, want := range map[string]string{
		"groups:\n- a\n- a": "line 4: group a is named twice",
		"volumes: [v:1M]\ngroups:\n- name: a\n  volumes: [v:1M]": "line 5: volume v is named twice",
		"groups:\n- name: a\n  volumes: [b/v:1M]":                "names group b",
		"groups:\n- name: a\n  weight: 1001":                     "line 4: group a: weight",
		"groups:\n- name: a\n  wieght: 10":                       "wieght",
		"groups:\n- name: a\n  limit: fast":                      "line 4: group a: limit",
		"groups: [../a]":                                         "group name",
		"groups: [a.branch-1]":                                   "directories of a restore",
		"groups: [6ba7b810-9dad-11d1-80b4-00c04fd430c8]":         "UUID",
		many: "at most 256",
	} {
		if _, err := readGroups(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: %v, want %q", text, err, want)
		}
	}
}
