package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
)

// groupWords are the words of usage lines and flag descriptions that stand for existing groups.
var groupWords = []string{"GROUP", "GROUPS", "GATEWAY/GROUP"}

// resolveGroups replaces the name of a volume by that of its group, wherever the command line takes
// a group.
func (in *invocation) resolveGroups() (err error) {
	c := in.command
	path := pathOf(c)

	// These commands create the group if there is none with the name.
	if (path == "group restore" && in.given("from")) || (path == "volume create" && in.given("protect")) {
		return nil
	}

	// A failover resolves more kinds of names, and a purge also takes groups that the status lacks.
	resolvesItself := path == "failover" || path == "group purge"
	for i, arg := range in.args {
		word := argumentWord(c, i)
		ofCutover := word == "OF" && in.args[0] == "cutover"
		isGroup := slices.Contains(groupWords, word) || path == "snapshot thin" || ofCutover
		if !isGroup || resolvesItself {
			continue
		}
		if in.args[i], err = in.resolveGroup(arg); err != nil {
			return err
		}
	}

	c.Flags().Visit(func(f *pflag.Flag) {
		if word, _ := pflag.UnquoteUsage(f); slices.Contains(groupWords, word) && err == nil {
			err = in.resolveFlag(f, word == "GROUPS")
		}
	})
	return err
}

// resolveFlag resolves the value of a flag, which may be repeated, or a list with commas.
func (in *invocation) resolveFlag(f *pflag.Flag, hasCommas bool) error {
	names := []string{f.Value.String()}
	repeated, isRepeated := f.Value.(pflag.SliceValue)
	if isRepeated {
		names = repeated.GetSlice()
	} else if hasCommas {
		names = strings.Split(names[0], ",")
	}

	var groups []string
	for _, name := range names {
		group, err := in.resolveGroup(name)
		if err != nil {
			return err
		}
		if group == name || !slices.Contains(groups, group) { // two volumes may have the same group
			groups = append(groups, group)
		}
	}

	if isRepeated {
		return repeated.Replace(groups)
	}
	return f.Value.Set(strings.Join(groups, ","))
}

// resolveGroup returns the group of the volume with a name, and any other name unchanged.
func (in *invocation) resolveGroup(name string) (string, error) {
	var found lookup.VolumeGroup
	err := in.remote.Do(func(d *client.Client) (err error) {
		found, err = lookup.GroupOfVolumeName(in.command.Context(), d, name)
		return err
	})
	switch {
	case errors.Is(err, api.ErrConflict):
		return "", err
	case err != nil: // the command's own request reports the failure
		return name, nil
	case found.Name == "":
		if group, other, ok := in.sharedName(name); ok {
			in.note("%s stands for the group %s, and not for the volume %[1]s in group %[3]s", name, group.Title(), other.Title())
		}
		return name, nil
	case propertiesOf(in.command).DeletesGroupData:
		return found.Name, found.CheckAlone(in.command)
	}

	if len(found.Volumes) > 1 && !in.given("watch") {
		in.note("%s stands for its whole group %s, with the volumes %s", name, found.Title, api.ShortList(found.Volumes, 8))
	}
	return found.Name, nil
}

// noteVolumeMeant says that a command which works on the group of a volume takes a name for that
// volume, although another group has the same name.
func (in *invocation) noteVolumeMeant() {
	path := pathOf(in.command)
	worksOnGroup := path == "verify" || path == "wait" || strings.HasPrefix(path, "snapshot ")
	namesVolume := len(in.args) > 0 && strings.HasPrefix(argumentWord(in.command, 0), volumeWord)
	if !worksOnGroup || !namesVolume || in.given("group") {
		return
	}

	name := in.subject.object()
	if group, other, ok := in.sharedName(name); ok {
		in.note("%s stands for the volume in group %s, and not for the group %s", name, other.Title(), group.Title())
	}
}

// sharedName returns the group with a name, and another group that has a volume with that name. It
// finds none if no note would be printed.
func (in *invocation) sharedName(name string) (group, other api.Group, ok bool) {
	if in.remote.JSON || in.given("watch") {
		return group, other, false
	}

	st := in.remote.lazyStatus(in.command, nil)()
	group, err := st.Group(name)
	i := slices.IndexFunc(st.Groups, func(g api.Group) bool { return slices.Contains(g.Volumes, name) })
	if err != nil || i < 0 || slices.Contains(group.Volumes, name) {
		return group, other, false
	}
	return group, st.Groups[i], true
}
