package recoveryplan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/strict"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// Limits of a plan. They bound the records of its runs in Raft.
const (
	SourceBytesMax = 64 << 10
	MachinesMax    = 100
	checksMax      = 8 // of one machine
	checkBytesMax  = 256
	networksMax    = 64
	errorsMax      = 10 // in one message
)

// Defaults and ranges of a plan's values.
const (
	defaultWithin     = 5 * time.Minute
	defaultDrillSpace = 10 << 30
	durationMax       = 24 * time.Hour
)

// Site lists the names that a plan may use.
type Site struct {
	Groups      []string          // as GATEWAY/GROUP, or as the name of the group's machine
	IDs         map[string]string // equal for the names of one group; may be nil
	Planned     map[string]string // the name of the plan that already names a group
	Protected   map[string]bool   // the names of the groups that are copies of machines
	Hosts       []string          // the gateways
	Others      map[string]string // the name of the plan that has the other machines of a gateway; "" stands for all gateways
	Hypervisors []string
	Hooks       []string
}

type planFile struct {
	Name       string            `yaml:"name"`
	On         string            `yaml:"on"`
	Networks   map[string]string `yaml:"networks"`
	Objective  config.Duration   `yaml:"objective"`
	Drill      *drillKeys        `yaml:"drill"`
	DrillSpace config.Size       `yaml:"drill_space"`
	Steps      [][]machineKeys   `yaml:"steps"`

	Exclude       []string `yaml:"exclude"`
	OtherNetworks string   `yaml:"other_networks"`
}

type machineKeys struct {
	Group    string          `yaml:"group"`
	Machine  string          `yaml:"machine"`
	On       string          `yaml:"on"`
	Memory   config.Size     `yaml:"memory"`
	CPUs     int             `yaml:"cpus"`
	Check    []string        `yaml:"check"`
	Within   config.Duration `yaml:"within"`
	Wait     config.Duration `yaml:"wait"`
	Optional bool            `yaml:"optional"`
	Start    string          `yaml:"start"`
	Serve    bool            `yaml:"serve"`
	Others   []string        `yaml:"others"`
}

var (
	planName   = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,31}$`)
	bridgeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`) // or a network of libvirt
)

// CheckName returns an error unless name can be a plan's.
func CheckName(name string) error {
	if !planName.MatchString(name) {
		return fmt.Errorf("plan name %.80q: want 1 to 32 of a-z, 0-9, dot, dash and underscore, beginning with a letter or digit", name)
	}
	return nil
}

// Name returns the name of the plan in a file, without checking the rest.
func Name(source []byte) (string, error) {
	root, err := parseYAML(source)
	if err != nil {
		return "", err
	}

	name := child(root, "name")
	if name == nil {
		return "", errors.New("the plan has no name: add a line such as name: shop")
	}
	if err := CheckName(name.Value); err != nil {
		return "", fmt.Errorf("line %d: %w", name.Line, err)
	}
	return name.Value, nil
}

func parseYAML(source []byte) (*yaml.Node, error) {
	if len(source) > SourceBytesMax {
		return nil, fmt.Errorf("the plan has more than %d bytes", SourceBytesMax)
	}
	return strict.Parse(source)
}

// Parse reads a plan, and checks that the site has all that it names. Each line of the error gives
// a line of the file and a cause.
func Parse(source []byte, site Site) (api.RecoveryPlan, error) {
	name, err := Name(source)
	if err != nil {
		return api.RecoveryPlan{}, err
	}

	root, err := parseYAML(source)
	if err == nil {
		err = expandShortForms(root)
	}

	var f planFile
	if err == nil {
		err = strict.DecodeNode(root, &f)
	}
	if err != nil {
		return api.RecoveryPlan{}, err
	}

	v := validator{site: site, root: root, name: name, lines: map[string]int{}}
	plan := v.plan(f)
	if len(v.errs) > 0 {
		return api.RecoveryPlan{}, errors.Join(v.errs[:min(len(v.errs), errorsMax)]...)
	}
	return plan, nil
}

// validator converts a decoded file to a plan, and collects its errors.
type validator struct {
	site  Site
	root  *yaml.Node
	name  string
	lines map[string]int // of the groups so far
	errs  []error
}

// fail records an error at the value of key in the mapping n, or at n itself if it lacks the key.
func (v *validator) fail(n *yaml.Node, key, format string, args ...any) {
	err := fmt.Errorf("line %d: %s", cmp.Or(child(n, key), n).Line, fmt.Sprintf(format, args...))
	if !slices.ContainsFunc(v.errs, func(e error) bool { return e.Error() == err.Error() }) {
		v.errs = append(v.errs, err)
	}
}

func (v *validator) plan(f planFile) api.RecoveryPlan {
	p := api.RecoveryPlan{
		Name:             v.name,
		Networks:         f.Networks,
		ObjectiveSeconds: v.seconds(v.root, "objective", f.Objective),
		DrillSpace:       int64(cmp.Or(f.DrillSpace, defaultDrillSpace)),
		Exclude:          f.Exclude,
		SameNetworks:     f.OtherNetworks != "none",
	}

	if !slices.Contains([]string{"", "same", "none"}, f.OtherNetworks) {
		v.fail(v.root, "other_networks", "other_networks is %.80q: want same or none", f.OtherNetworks)
	}

	v.checkNetworks(f.Networks)
	if p.DrillSpace < 1<<20 {
		v.fail(v.root, "drill_space", "drill_space is %d bytes: give a unit, as in 20G", p.DrillSpace)
	}
	if f.Drill != nil {
		p.Drill = v.timetable(*f.Drill)
	}

	if f.On != "" {
		v.checkHypervisor(v.root, f.On)
	} else if len(v.site.Hypervisors) == 1 {
		f.On = v.site.Hypervisors[0]
	}

	if len(f.Steps) == 0 {
		v.fail(v.root, "steps", "the plan has no steps: list its machines under steps")
	}

	steps := child(v.root, "steps")
	if len(f.Steps) > 0 && steps == nil { // the key is an alias, or has a tag
		v.fail(v.root, "", "write the key steps as plain text")
		return p
	}

	for i, step := range f.Steps {
		for j, keys := range step {
			m := v.machine(steps.Content[i].Content[j], keys)
			m.Step, m.Hypervisor = i+1, cmp.Or(keys.On, f.On)

			if m.Serve {
				m.Hypervisor = ""
			} else if m.Hypervisor == "" {
				v.fail(v.root, "name", "the plan does not say where its machines start: add on: NAME; %s", v.hypervisorChoice())
			}

			if keys.Others != nil {
				v.addOthers(&p, steps.Content[i].Content[j], m, keys.Others)
			} else {
				p.Machines = append(p.Machines, m)
			}
		}
	}

	v.checkExcluded(f.Exclude)
	return p
}

func (v *validator) checkNetworks(networks map[string]string) {
	if len(networks) > networksMax {
		v.fail(v.root, "networks", "the plan maps %d networks, and the limit is %d", len(networks), networksMax)
		return
	}
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		if bridge := networks[name]; !bridgeName.MatchString(bridge) {
			v.fail(cmp.Or(child(v.root, "networks"), v.root), name, "network %.80q needs the name of a bridge at the standby site, such as br0; found %.80q", name, bridge)
		}
	}
}

func (v *validator) checkHypervisor(n *yaml.Node, name string) {
	if !slices.Contains(v.site.Hypervisors, name) {
		v.fail(n, "on", "hypervisor %.80q is not known; %s", name, v.hypervisorChoice())
	}
}

func (v *validator) hypervisorChoice() string {
	return "the setting hypervisors of this node lists " + choice(v.site.Hypervisors)
}

func choice(names []string) string { return cmp.Or(strings.Join(names, ", "), "none") }

func (v *validator) seconds(n *yaml.Node, key string, d config.Duration) float64 {
	if time.Duration(d) > durationMax {
		v.fail(n, key, "%s is %s, and the limit is 24h", key, d)
	}
	return time.Duration(d).Seconds()
}

func (v *validator) machine(n *yaml.Node, keys machineKeys) api.PlanMachine {
	if keys.Group != "" && keys.Machine != "" {
		v.fail(n, "machine", "give either machine or group, not both")
	}

	keys.Group = cmp.Or(keys.Group, keys.Machine)

	m := api.PlanMachine{
		Group:         keys.Group,
		Memory:        int64(keys.Memory),
		CPUs:          keys.CPUs,
		Optional:      keys.Optional,
		Start:         keys.Start,
		WithinSeconds: v.seconds(n, "within", cmp.Or(keys.Within, config.Duration(defaultWithin))),
		WaitSeconds:   v.seconds(n, "wait", keys.Wait),
	}

	if keys.Serve {
		m.Serve = true
		v.checkServed(n, keys.Group)
	}

	if keys.Others == nil {
		v.checkGroup(n, keys.Group)
	}
	if !slices.Contains([]string{"", api.StartAlways, api.StartNever}, m.Start) {
		v.fail(n, "start", "start is %.80q: want always or never", m.Start)
	}
	if keys.On != "" {
		v.checkHypervisor(n, keys.On)
	}
	if m.Memory != 0 && m.Memory < machinedef.MemoryBytesMin {
		v.fail(n, "memory", "memory is %d bytes: give a unit, as in 2G", m.Memory)
	}
	if m.Memory > machinedef.MemoryBytesMax {
		v.fail(n, "memory", "memory is %d bytes, and the limit is 16T", m.Memory)
	}
	if m.CPUs < 0 || m.CPUs > machinedef.CPUsMax {
		v.fail(n, "cpus", "cpus is %d: want 1 to %d", m.CPUs, machinedef.CPUsMax)
	}

	if len(keys.Check) > checksMax {
		v.fail(n, "check", "the machine has %d checks, and the limit is %d", len(keys.Check), checksMax)
		return m
	}

	for i, text := range keys.Check {
		check, err := parseCheck(text, v.site.Hooks)
		if list := child(n, "check"); err != nil && list != nil && len(list.Content) == len(keys.Check) {
			v.fail(list.Content[i], "", "%v", err)
		} else if err != nil {
			v.fail(n, "check", "%v", err)
		}
		m.Checks = append(m.Checks, check)
	}

	return m
}

// checkServed checks the entry of a group that is served instead of booted.
func (v *validator) checkServed(n *yaml.Node, group string) {
	if v.site.Protected[group] {
		v.fail(n, "serve", "%s is a protected machine, and only attached volumes can be served", group)
	}
	for _, key := range []string{"others", "on", "memory", "cpus", "check", "within", "start"} {
		if child(n, key) != nil {
			v.fail(n, key, "%s is for machines that boot, and cannot be combined with serve", key)
		}
	}
}

func (v *validator) checkGroup(n *yaml.Node, group string) {
	id := cmp.Or(v.site.IDs[group], group)
	other, seen := v.site.Planned[group], v.lines[id]
	switch {
	case group == "":
		v.fail(n, "group", "the machine has no group: add group: GATEWAY/GROUP, or machine: NAME")
	case !slices.Contains(v.site.Groups, group):
		hint := "weir recovery list shows the groups"
		if i := slices.IndexFunc(v.site.Groups, func(g string) bool { return strings.HasSuffix("/"+g, "/"+strings.ToLower(group)) }); i >= 0 {
			hint = "is " + v.site.Groups[i] + " meant?"
		}
		v.fail(n, "group", "the cluster has no recovery point of group %.140q; %s", group, hint)
	case seen != 0:
		v.fail(n, "group", "group %s is already in line %d", group, seen)
	case other != "" && other != v.name:
		v.fail(n, "group", "group %s is already in plan %s, and two plans could start its machine twice", group, other)
	}

	v.lines[id] = cmp.Or(seen, cmp.Or(child(n, "group"), n).Line)
}
