package recipe

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// Task is the purpose of a recipe.
type Task int

const (
	// Attach attaches and mounts the volumes, and creates a file system on those that are empty.
	Attach Task = iota

	// Replace first removes the attachments to the gateway that served the volumes before a
	// failover or a cutover. It needs the steps of hostconfig.AttachServedVolume, which [OfServed]
	// has.
	Replace

	// Detach detaches the volumes without losing a write, as before a failback.
	Detach

	// AttachAndDetach has the blocks of Attach and of Detach, for the page of a volume.
	AttachAndDetach
)

// Command returns the command that prints the usual recipe for a task. It runs on the computer
// whose gateway serves the volumes.
func Command(task Task, volumes ...string) string {
	command := "weir volume attach " + shell.Join(volumes...)
	switch task {
	case Replace:
		return command + " --replace"
	case Detach:
		return command + " --detach"
	}
	return command
}

// Recipe has the steps of one task for one kind of host.
type Recipe struct {
	Kind    Kind
	Volumes []string
	Usual   bool     // the kind is the one that these volumes most likely need
	Heading string   // the kind of host, and where the commands are entered
	Notes   []string // sentences that the user reads first
	Blocks  []Block  // none if the heading says why this kind of host cannot attach the volumes
}

// Block has lines that the user pastes at once.
type Block struct {
	ID    string // remove, prepare, secret, attach, format, mount or detach
	Text  string // a sentence that introduces the lines, without its colon
	Lines []string

	// SaveSecret is [api.AttachRecipe.SaveSecret] for the first block that reads the secret, if the
	// recipe has one volume.
	SaveSecret string
}

// Usual returns the recipe for Linux over the protocol of the volumes. If the volumes differ in
// their protocols, it returns one recipe for each protocol.
func Usual(task Task, volumes []Volume) (recipes []Recipe) {
	for _, kind := range append(slices.Clone(Kinds), noHost) {
		ofKind := slices.DeleteFunc(slices.Clone(volumes), func(v Volume) bool { return v.usualKind() != kind })
		if r, ok := For(task, kind, ofKind); ok {
			r.Usual = true
			recipes = append(recipes, r)
		}
	}
	return recipes
}

// All returns the result of [Usual], followed by the recipes for all other kinds of host.
func All(task Task, volumes []Volume) []Recipe {
	recipes := Usual(task, volumes)
	for _, kind := range Kinds {
		others := slices.DeleteFunc(slices.Clone(volumes), func(v Volume) bool { return v.usualKind() == kind })
		if r, ok := For(task, kind, others); ok {
			recipes = append(recipes, r)
		}
	}
	return recipes
}

// For returns the recipe for one kind of host. It leaves out the volumes that do not admit that
// kind's protocol, and reports whether any volume remains.
func For(task Task, kind Kind, volumes []Volume) (Recipe, bool) {
	volumes = slices.DeleteFunc(slices.Clone(volumes), func(v Volume) bool { return !v.has(kind) })
	if len(volumes) == 0 {
		return Recipe{}, false
	}

	r := Recipe{Kind: kind}
	var all blocks
	for _, v := range volumes {
		r.Volumes = append(r.Volumes, v.Name)
		r.describe(task, v)
		all.add(v, kind, len(volumes) > 1)
	}

	if kind == LinuxISCSI && task != Detach { // the commands that detach also handle a multipath map
		r.Notes = append(r.Notes, "If multipathd runs on the host, use the steps for dm-multipath instead.")
	}
	if kind.isVM() && len(volumes) > 1 {
		r.Notes = append(r.Notes, "The disks have the same names here. Within one VM, give each disk its own.")
	}

	r.Blocks = all.of(task, kind, len(volumes))
	return r, true
}

// describe takes the heading and the notes from the field On of a volume's steps. That field has
// the heading first, and a semicolon before each note.
func (r *Recipe) describe(task Task, v Volume) {
	for _, part := range v.parts(r.Kind) {
		clauses := strings.Split(part.On, "; ")
		if len(part.Lines) == 0 || r.Kind == noHost {
			clauses = []string{part.On}
		}

		switch {
		case r.Kind == Multipath && Kind(part.ID) == Multipath: // its text assumes an earlier login
			r.Heading = Multipath.Title() + " over iSCSI (open-iscsi), as root"
			continue
		case Kind(part.ID) == r.Kind:
			r.Heading = cmp.Or(r.Heading, clauses[0])
		}

		for _, clause := range clauses[1:] {
			if note := sentence(clause); task != Detach && !slices.Contains(r.Notes, note) {
				r.Notes = append(r.Notes, note)
			}
		}
	}
}

func sentence(clause string) string {
	first := min(1, len(clause))
	return strings.ToUpper(clause[:first]) + clause[first:] + "."
}
