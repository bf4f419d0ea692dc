package recipe

import (
	"slices"
	"strings"
)

// blocks collects the lines of several volumes.
type blocks struct {
	prepare, secret, attach, format, mount, detach []string

	forgetSecret []string // the commands that undo secret
	saveSecret   string   // of a single volume
	prepared     []Kind   // the kinds whose preparation is in prepare
}

// add appends the lines of a volume. several means that the recipe has other volumes too.
func (b *blocks) add(v Volume, kind Kind, several bool) {
	var label []string
	if several && !kind.isVM() { // the lines for a VM are not commands
		label = []string{"# Volume " + v.Name}
	}

	if kind == Libvirt || kind == LibvirtISCSI {
		b.prepare = slices.Clone(libvirtPreparation)
	}

	var attach []string
	parts := v.parts(kind)
	for _, part := range parts {
		lines := b.cutPreparation(Kind(part.ID), part.Lines)
		if Kind(part.ID) == libvirtSecret {
			b.secret = append(b.secret, lines...)
		} else {
			attach = append(attach, lines...)
		}

		if !several && part.SaveSecret != "" {
			b.saveSecret = part.SaveSecret
		}
	}

	last := parts[len(parts)-1]
	b.attach = appendVolume(b.attach, label, attach)
	b.format = appendVolume(b.format, label, last.Format)
	b.mount = appendVolume(b.mount, label, last.Mount)
	b.detach = appendVolume(b.detach, label, last.Detach)

	// The secret stays in place if the volume is attached again at another gateway.
	if Kind(parts[0].ID) == libvirtSecret {
		b.forgetSecret = append(b.forgetSecret, parts[0].Detach...)
	}
}

// cutPreparation returns lines without the preparation of the host, which it records once. The
// lines of a daemon of another release may begin differently, and then stay complete.
func (b *blocks) cutPreparation(id Kind, lines []string) []string {
	preparation := preparations[id]
	if len(lines) < len(preparation) || !slices.Equal(lines[:len(preparation)], preparation) {
		return lines
	}

	if !slices.Contains(b.prepared, id) {
		b.prepared = append(b.prepared, id)
		b.prepare = append(b.prepare, preparation...)
	}
	return lines[len(preparation):]
}

// appendVolume appends the lines of a volume to a block. It leaves out the explanations and the
// shell functions that the block already has.
func appendVolume(block, label, lines []string) []string {
	if len(lines) == 0 {
		return block
	}

	earlier := "\n" + strings.Join(block, "\n") + "\n"
	block = append(block, label...)
	for len(lines) > 0 {
		step := firstStep(lines)
		lines = lines[len(step):]

		neededOnce := len(step) > 1 || strings.HasPrefix(step[0], "# ") || step[0] == EndFstabLine
		if !neededOnce || !strings.Contains(earlier, "\n"+strings.Join(step, "\n")+"\n") {
			block = append(block, step...)
		}
	}
	return block
}

// firstStep returns the definition of a shell function if lines begin with one, or else the first
// line.
func firstStep(lines []string) []string {
	if end := slices.Index(lines, "}"); end > 0 && strings.HasSuffix(lines[0], "() {") {
		return lines[:end+1]
	}
	return lines[:1]
}

// of returns the blocks that a task needs for a number of volumes.
func (b *blocks) of(task Task, kind Kind, volumes int) []Block {
	if kind == noHost {
		return nonEmpty(Block{ID: "attach", Text: "On the gateway", Lines: b.attach})
	}

	noun := "the volume"
	if volumes > 1 {
		noun = "the volumes"
	}

	remove := Block{ID: "remove", Text: "Remove the old attachment, if the host has one", Lines: b.detach}
	prepare := Block{ID: "prepare", Text: "Prepare the host, once for all volumes", Lines: b.prepare}
	secret := Block{ID: "secret", Text: "Store the CHAP secret, once on each host, in bash", Lines: b.secret}
	attach := Block{ID: "attach", Text: "Attach " + noun, Lines: b.attach}
	format := Block{ID: "format", Text: "Create a file system, only on an empty volume", Lines: b.format}
	mount := Block{ID: "mount", Text: "Mount " + noun, Lines: b.mount}
	detach := Block{ID: "detach", Text: "Detach " + noun, Lines: slices.Concat(b.detach, b.forgetSecret)}

	if len(b.secret) > 0 {
		secret.SaveSecret = b.saveSecret
	} else {
		attach.SaveSecret = b.saveSecret
	}

	switch task {
	case Replace:
		return nonEmpty(remove, prepare, secret, attach, mount)
	case Detach:
		return nonEmpty(detach)
	case AttachAndDetach:
		detach.Text = "Later, to detach " + noun
		return nonEmpty(prepare, secret, attach, format, mount, detach)
	}
	return nonEmpty(prepare, secret, attach, format, mount)
}

func nonEmpty(list ...Block) []Block {
	return slices.DeleteFunc(list, func(b Block) bool { return len(b.Lines) == 0 })
}
