package hostconfig

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
)

func servedVolume(name string) api.ServedVolume {
	return api.ServedVolume{
		Name:      name,
		BlockSize: 512,
		Access:    api.Access{Hosts: []api.AccessEntry{{Name: "10.0.0.9"}}, Users: []api.AccessUser{{Name: name}}},
		Attach: api.Attach{
			NBD:   "nbd://10.0.0.5:10809/" + name,
			ISCSI: "iscsi://10.0.0.5:3260/iqn.2026-11.io.weir:" + name + "/0",
		},
	}
}

// recipeText returns all commands of a task for the volumes web and db.
func recipeText(t *testing.T, task recipe.Task, kind recipe.Kind) string {
	t.Helper()
	var volumes []recipe.Volume
	for _, name := range []string{"web", "db"} {
		v := servedVolume(name)
		steps := AttachEmptyVolume(name, v.Volume(), v.Access)
		if task == recipe.Replace {
			steps = AttachServedVolume(v)
		}
		volumes = append(volumes, recipe.Volume{Name: name, Steps: steps.Steps})
	}

	r, ok := recipe.For(task, kind, volumes)
	if !ok {
		t.Fatalf("there is no recipe for %s", kind)
	}

	var lines []string
	for _, block := range r.Blocks {
		lines = append(lines, block.Lines...)
	}
	return "    " + strings.Join(lines, "\n    ") + "\n"
}

func TestVolumesShareSteps(t *testing.T) {
	for _, c := range []struct {
		task  recipe.Task
		kind  recipe.Kind
		count map[string]int
	}{
		{recipe.Attach, recipe.LinuxISCSI, map[string]int{"[Unit]": 1, "tail -c 1": 1, "-o new": 2, "mkfs": 2, "--logout ||": 0}},
		{recipe.Attach, recipe.Multipath, map[string]int{"[Unit]": 1, "no_path_retry": 1, "-o new": 2, "dm-uuid": 2, "wwn-": 0}},
		{recipe.Attach, recipe.Windows, map[string]int{"Start-Service": 1, "Connect-IscsiTarget": 2}},
		{recipe.Attach, recipe.ESXi, map[string]int{"--enabled=true": 1, "statictarget add": 2}},
		{recipe.Attach, recipe.LibvirtISCSI, map[string]int{"secret-define": 2, "<disk ": 2}},
		{recipe.Attach, recipe.Libvirt, map[string]int{"secret-define": 0, "<disk ": 2}},
		{recipe.Replace, recipe.LinuxISCSI, map[string]int{"remove_iscsi() {": 1, "remove_iscsi /mnt/": 2, "multipath -R": 1, "mkfs": 0}},
		{recipe.Replace, recipe.LinuxNBD, map[string]int{"remove_nbd() {": 1, "remove_nbd ": 2, "GATEWAY=": 2}},
		{recipe.Detach, recipe.LinuxISCSI, map[string]int{"detach_iscsi() {": 1, "detach_iscsi /mnt/": 2, "multipath -R": 1, "-o new": 0}},
		{recipe.Detach, recipe.LinuxNBD, map[string]int{"detach_nbd() {": 1, "detach_nbd ": 2}},
	} {
		text := recipeText(t, c.task, c.kind)
		for part, want := range c.count {
			if got := strings.Count(text, part); got != want {
				t.Errorf("task %d for %s has %q %d times, want %d:\n%s", c.task, c.kind, part, got, want, text)
			}
		}
	}
}

// The steps for Linux are valid for a POSIX shell, also with the indentation of the output.
func TestLinuxRecipesParse(t *testing.T) {
	for _, kind := range []recipe.Kind{recipe.LinuxISCSI, recipe.Multipath, recipe.LinuxNBD} {
		for _, task := range []recipe.Task{recipe.AttachAndDetach, recipe.Replace} {
			text := recipeText(t, task, kind)
			if out, err := exec.Command("sh", "-n", "-c", text).CombinedOutput(); err != nil {
				t.Errorf("%s: %v: %s\n%s", kind, err, out, text)
			}
		}
	}
}

// An api.HostSteps has no ID, so package recipe recognizes its kind by its heading.
func TestHeadingsIdentifyTheKind(t *testing.T) {
	v := servedVolume("web")
	for _, r := range AttachServedVolume(v).Steps {
		if got := recipe.OfHostSteps([]api.HostSteps{{On: r.On}})[0].Steps[0].ID; got != r.ID {
			t.Errorf("%q counts as %s, want %s", r.On, got, r.ID)
		}
	}

	got := recipe.OfHostSteps(DetachVolume("web", "iqn.2026-11.io.weir:web"))[0].Kinds()
	if want := recipe.Kinds[:len(recipe.Kinds)-1]; !slices.Equal(got, want) {
		t.Errorf("the steps that detach a volume are for %v, want %v", got, want)
	}
}
