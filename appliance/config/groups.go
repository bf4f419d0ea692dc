package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config/bandwidth"
	"github.com/weirstor/weir/intercept/ident"
)

// GroupsMax is the maximum number of groups on a gateway, including main.
const GroupsMax = 256

// Group configures a group, which is created if none of that name exists. Zero fields use the
// gateway's settings.
type Group struct {
	Name    string   `yaml:"name"`
	Volumes []Volume `yaml:"volumes"`
	Weight  int      `yaml:"weight"`
	Epoch   Duration `yaml:"epoch"`
	RPO     Duration `yaml:"rpo"`
	Limit   string   `yaml:"limit"`
}

// UnmarshalYAML implements yaml.Unmarshaler. It accepts a mapping, or just the group's name.
func (g *Group) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		*g = Group{Name: n.Value}
		return nil
	}
	type keys Group
	return n.Decode((*keys)(g))
}

// CheckGroupName applies the rules for volume names, and also rejects names that look like a UUID
// or like a directory that a restore creates.
func CheckGroupName(name string) error {
	switch _, err := ident.ParseUUID(name); {
	case !volumeName.MatchString(api.UnqualifiedName(name)):
		return fmt.Errorf("group name %.80q: want 1 to 64 of a-z, 0-9, dot, dash and underscore, beginning with a letter or digit", name)
	case err == nil:
		return fmt.Errorf("group name %q would be mistaken for a UUID", name)
	case strings.HasSuffix(name, ".restoring") || strings.Contains(name, ".branch-"):
		return fmt.Errorf("group name %q: .restoring and .branch- are reserved for the directories of a restore", name)
	}
	return nil
}

// Group returns the settings of the named group, or the zero Group if it has none.
func (c *Config) Group(name string) Group {
	if i := slices.IndexFunc(c.Groups, func(g Group) bool { return g.Name == name }); i >= 0 {
		return c.Groups[i]
	}
	return Group{}
}

// GroupNames returns the sorted names of main, the configured groups and the groups that volumes
// refer to.
func (c *Config) GroupNames() []string {
	names := []string{api.DefaultGroup}
	for _, g := range c.Groups {
		names = append(names, g.Name)
	}
	for _, v := range c.Volumes {
		names = append(names, cmp.Or(v.Group, api.DefaultGroup))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// AllVolumes returns the volumes of all groups, with Volume.Group filled in.
func (c *Config) AllVolumes() (all []Volume) {
	for _, g := range append([]Group{{Name: api.DefaultGroup, Volumes: c.Volumes}}, c.Groups...) {
		for _, v := range g.Volumes {
			v.Group = cmp.Or(v.Group, g.Name)
			all = append(all, v)
		}
	}
	return all
}

// checkGroups validates all groups and volumes.
func (c *Config) checkGroups() error {
	volumes, groups := make(map[string]bool), make(map[string]bool)
	errs := []error{checkVolumes(c.Volumes, "", volumes)}
	for i, g := range c.Groups {
		errs = append(errs, in(all(g.check(c.LimitZone), checkVolumes(g.Volumes, g.Name, volumes)), item("groups", i)))
		if groups[g.Name] {
			errs = append(errs, in(fmt.Errorf("group %s is named twice", g.Name), item("groups", i)))
		}
		groups[g.Name] = true
	}

	if n := len(c.GroupNames()); n > GroupsMax {
		errs = append(errs, in(fmt.Errorf("%d groups with main: a gateway has at most %d", n, GroupsMax), "groups", "volumes"))
	}
	return all(errs...)
}

// checkVolumes validates the volumes listed under group ("" for the top level), and adds their
// names to seen.
func checkVolumes(list []Volume, group string, seen map[string]bool) error {
	var errs []error
	for i := range list {
		v := &list[i]
		errs = append(errs, in(v.check(), item("volumes", i)))
		if seen[v.Name] {
			errs = append(errs, in(fmt.Errorf("volume %s is named twice", v.Name), item("volumes", i)))
		}
		if group != "" && v.Group != "" && v.Group != group {
			errs = append(errs, in(fmt.Errorf("volume %s is listed under group %s, but names group %s", v.Name, group, v.Group), item("volumes", i)))
		}
		seen[v.Name] = true
	}

	return all(errs...)
}

func (g *Group) check(zone string) error {
	switch {
	case g.Weight < 0 || g.Weight > api.WeightMax:
		return in(fmt.Errorf("group %s: weight is %d, want 1 to %d", g.Name, g.Weight, api.WeightMax), "weight")
	case g.Epoch != 0 && g.Epoch < Duration(10*time.Millisecond):
		return in(fmt.Errorf("group %s: epoch %v is shorter than 10ms", g.Name, g.Epoch), "epoch")
	case g.Limit != "":
		if _, err := bandwidth.Parse(g.Limit, zone); err != nil {
			return in(fmt.Errorf("group %s: limit: %w", g.Name, err), "limit")
		}
	}
	return CheckGroupName(g.Name)
}
