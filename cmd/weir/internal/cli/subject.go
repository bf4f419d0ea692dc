package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
)

// subject is the existing object that a command line names. The zero value means that it names none.
type subject struct {
	word string // of the usage line, such as JOB; volumeWord for all volumes, groups and machines
	name string
}

const volumeWord = "VOLUME"

// recordWords are the words of usage lines for the objects that each daemon lists by itself.
var recordWords = []string{"CLONE", "DISK", "JOB", "PIN", "RECEIVER", "SEED", "SESSION", "SILENCE", "TOKEN", "USER"}

// jobSubjects says what OF stands for in weir job start. For the other kinds it is a volume or group.
var jobSubjects = map[string]string{"verify-disk": "DISK", "fill": "CLONE"}

// argumentWord returns the word of the usage line for the argument at a position, without brackets.
func argumentWord(c *cobra.Command, position int) string {
	words := argumentsOf(c)
	if len(words) == 0 {
		return ""
	}
	return strings.Trim(words[min(position, len(words)-1)], "[].")
}

// subjectOf finds the subject by the command's usage line.
func subjectOf(c *cobra.Command, args []string) subject {
	var group subject
	if f := c.Flag("group"); f != nil && f.Changed {
		first, _, _ := strings.Cut(f.Value.String(), ",")
		group = subject{volumeWord, first}
		if word, _ := pflag.UnquoteUsage(f); word == "GROUPS" { // the argument is then a snapshot's name
			return group
		}
	}

	for i, arg := range args {
		word := argumentWord(c, i)
		namesMachine := word == "NAME" && slices.Contains([]string{"machine", "protect"}, c.Parent().Name())
		switch {
		case slices.Contains(recordWords, word):
			return subject{word, arg}
		case word == "OF" && jobSubjects[args[0]] != "":
			return subject{jobSubjects[args[0]], arg}
		case strings.HasPrefix(word, volumeWord), strings.HasSuffix(word, "GROUP"), word == "MACHINE", namesMachine:
			return subject{volumeWord, arg}
		case word == "OF" && args[0] != "import":
			return subject{volumeWord, arg}
		}
	}

	return group
}

// object returns the name without its recovery point or clone.
func (s subject) object() string {
	name, _, _ := strings.Cut(s.name, "@")
	return name
}

// title returns the subject for a message, such as "job 12".
func (s subject) title() string {
	if s.word == volumeWord { // it may also be a group or a machine
		return s.name
	}
	return strings.ToLower(s.word) + " " + s.name
}

// subjectQuery is something that is read from a daemon in order to choose one.
type subjectQuery func(context.Context, *client.Client) (bool, error)

// questionTimeout limits the wait for a daemon that the command may not even need.
const questionTimeout = 10 * time.Second

// answers puts a question to a service. An error means that the answer is not known.
func (in *invocation) answers(s Service, q subjectQuery) (yes bool, err error) {
	ctx, cancel := context.WithTimeout(in.command.Context(), questionTimeout)
	defer cancel()

	err = s.ask(func(d *client.Client) (err error) {
		yes, err = q(ctx, d)
		return err
	})
	return yes, err
}

// completeStatus returns a daemon's status, or an error if it may lack some groups.
func completeStatus(ctx context.Context, d *client.Client) (api.Status, error) {
	st, err := d.Status(ctx)
	lacksLeader := st.Outage != nil || st.Cluster == nil || st.Cluster.Leader == ""
	switch {
	case err != nil:
		return st, err
	case st.Health.State == api.HealthStarting:
		return st, fmt.Errorf("%w: the daemon is starting", api.ErrUnavailable)
	case st.Role == api.RoleProvider && lacksLeader:
		return st, fmt.Errorf("%w: the node has no contact with its cluster", api.ErrUnavailable)
	}
	return st, nil
}

// exists asks whether a daemon has the subject. Without a subject, it asks for any volume.
func (s subject) exists(ctx context.Context, d *client.Client) (bool, error) {
	if slices.Contains(recordWords, s.word) {
		return s.isListed(ctx, d)
	}

	st, err := completeStatus(ctx, d)
	if s.name == "" {
		hasVolumes := func(g api.Group) bool { return len(g.Volumes) > 0 }
		return slices.ContainsFunc(st.Groups, hasVolumes), err
	}

	scope, _ := lookup.SplitVolume(s.object())
	if len(lookup.GroupsNamed(st, s.object())) > 0 || (scope != "" && len(st.Matching(scope)) > 0) {
		return true, nil
	}
	if err != nil {
		return false, err
	}

	// A node also knows the volumes that only recovery points contain. A gateway is not asked for
	// those, because its cluster may be the site that was lost.
	if st.Role == api.RoleProvider {
		_, err := lookup.GroupOfVolume(ctx, d, s.object(), "")
		if !errors.Is(err, api.ErrNotFound) {
			return true, err
		}
	}
	return false, nil
}

// existsOrIsMachine is like exists, but also finds a machine whose group the daemon does not have,
// such as the VM of a lost host.
func (s subject) existsOrIsMachine(ctx context.Context, d *client.Client) (bool, error) {
	if yes, err := s.exists(ctx, d); yes || err != nil {
		return yes, err
	}
	_, err := client.Do(ctx, d, calls.GetMachineStatus, calls.OfMachine{Machine: s.name})
	return err == nil, ctx.Err()
}

// isListed looks the subject up among the names that complete its word.
func (s subject) isListed(ctx context.Context, d *client.Client) (bool, error) {
	switch s.word {
	case "DISK": // it may be given by its path
		disks, err := d.Disks(ctx)
		return slices.ContainsFunc(disks, func(x api.Disk) bool { return s.name == x.ID || s.name == x.Place }), err
	case "CLONE": // it may be given by its ID
		clones, err := d.Clones(ctx)
		return slices.ContainsFunc(clones, func(x api.Clone) bool { return s.name == x.ID || s.name == x.Name }), err
	}

	names, _, err := usageWords[s.word].fetch(ctx, d, "")
	return slices.ContainsFunc(names, func(line string) bool { return strings.HasPrefix(line, s.name+"\t") }), err
}

// isCloned asks whether a daemon serves the subject as a clone, or a clone of it.
func (s subject) isCloned(ctx context.Context, d *client.Client) (bool, error) {
	clones, err := d.Clones(ctx)
	for _, clone := range clones {
		for _, v := range clone.Volumes {
			if s.name == v.Export || s.name == v.Volume {
				return true, nil
			}
		}
	}
	return false, err
}
