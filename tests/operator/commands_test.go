package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/intercept/ident"
)

// command is one command of an operator, with its scope. It refers to everything by name, so that
// it can be replayed on new daemons.
type command struct {
	at   string // the daemon
	line string // what an operator would type after weir, or a REST call in parentheses; paths are relative to the world's directory
	run  func(ctx context.Context, w *world, d *client.Client) (promise, error)

	mayWait       bool // it may wait for an operator
	whileAttached bool // the hosts of the volumes in its scope keep writing

	creates   string            // a volume, which then holds initial
	initial   content           // likewise
	volume    string            // the volume that it deletes or reverts
	revertsTo string            // the snapshot to which it reverts volume, or else all volumes of group
	replaces  string            // a group whose volumes it may remove, or replace with the provider's or with disks
	disks     map[string]string // by volume: the files on which it restores
	group     string            // the group that revertsTo and snapshot refer to
	snapshot  string            // the name of a snapshot that it deletes or renames
	purges    string            // GATEWAY/GROUP
	restores  string            // the group that it restores
	returns   []string          // the IDs of the groups that it fails back, and removes at the other gateway
	decides   bool              // it may change the site that has a group
	names     bool              // it may replace a point's name or a schedule that another command of its step sets
	unlocks   bool              // it may shorten a lock
}

func (c command) verb() string {
	words := strings.Fields(c.line)
	if words[0] == "failover" || words[0] == "restore" {
		return words[0]
	}
	if words[1] == "schedule" {
		return words[1] + " " + words[2]
	}
	return words[0] + " " + words[1]
}

// destroys reports whether the command can undo what another one has done.
func (c command) destroys() bool {
	return c.decides || c.names || cmp.Or(c.volume, c.revertsTo, c.replaces, c.snapshot, c.purges) != ""
}

// covers reports whether the command may change or remove a volume.
func (c command) covers(v *volume) bool {
	if slices.Contains(c.returns, v.GroupID) {
		return true
	}
	return c.at == v.gateway && (c.volume == v.Name || c.replaces == v.Group || c.revertsTo != "" && c.volume == "" && c.group == v.Group)
}

// dropsSnapshot reports whether the command may remove a snapshot that s has.
func (c command) dropsSnapshot(s *state, key snapshotKey) bool {
	if g := s.group(node, key.group); c.purges != "" {
		return g.Gateway != nil && g.Gateway.Name+"/"+g.Name == c.purges
	}
	if slices.Contains(c.returns, key.group) && !slices.Contains(snapshotNames, key.name) {
		return true
	}
	return c.snapshot == key.name && s.group(c.at, key.group).Name == c.group
}

// plain returns a command that promises nothing beyond the general rules.
func plain(at, line string, call func(ctx context.Context, w *world, d *client.Client) error) command {
	return command{
		at:   at,
		line: line,
		run:  func(ctx context.Context, w *world, d *client.Client) (promise, error) { return nil, call(ctx, w, d) },
	}
}

func errorOf[T any](_ T, err error) error { return err }

func quiet(api.Progress) {}

// option returns text with a leading space if it applies.
func option(applies bool, text string) string {
	if applies {
		return " " + text
	}
	return ""
}

func fileOptions(flag string, files map[string]string) (text string) {
	for _, volume := range slices.Sorted(maps.Keys(files)) {
		text += fmt.Sprintf(" %s %s=%s", flag, volume, files[volume])
	}
	return text
}

// holds reports whether a file in the world's directory has the content.
func (w *world) holds(file string, want content) bool {
	got, err := readImage(w.path(file))
	return err == nil && slices.Equal(got, want)
}

func createVolume(at, group, name string) command {
	c := plain(at, fmt.Sprintf("volume create %s/%s %d", group, name, volumeBlocks*blockBytes), func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.CreateVolume(ctx, api.VolumeCreate{Name: name, Group: group, Size: volumeBlocks * blockBytes}))
	})
	c.creates = name
	return c
}

// createProtectedVolume also creates the group unless it exists, and a standby file in the world's
// directory.
func createProtectedVolume(at, group, name string) command {
	line := fmt.Sprintf("volume create %s/%s %d --protect --nbd --host 127.0.0.1", group, name, volumeBlocks*blockBytes)
	c := command{at: at, line: line, creates: name}
	c.run = func(ctx context.Context, _ *world, d *client.Client) (promise, error) {
		access := &api.VolumeAccess{Hosts: []api.AccessEntry{{Name: "127.0.0.1"}}}
		v, err := workflow.CreateProtectedVolume(ctx, d, api.VolumeCreate{
			Name:   name,
			Group:  group,
			Size:   volumeBlocks * blockBytes,
			Access: access,
		}, "")
		return func(*model, *state) error {
			if v.Group != group || len(v.Steps) == 0 {
				return fmt.Errorf("it is in group %s, and has %d recipes for hosts", v.Group, len(v.Steps))
			}
			return nil
		}, err
	}

	return c
}

// importVolume creates a volume from a new file, which it copies or adopts.
func importVolume(at, group, name, file string, adopt bool) command {
	initial := slices.Repeat(content{1 << 40}, volumeBlocks)
	line := fmt.Sprintf("volume import %s/%s %s", group, name, file)
	if adopt {
		line = fmt.Sprintf("volume create %s/%s --adopt %s", group, name, file)
	}

	c := plain(at, line, func(ctx context.Context, w *world, d *client.Client) error {
		switch err := writeImage(w.path(file), initial); {
		case err != nil:
			return err
		case adopt:
			return errorOf(d.CreateVolume(ctx, api.VolumeCreate{Name: name, Group: group, Adopt: w.path(file)}))
		}
		in := calls.ImportVolumeIn{Volume: name, VolumeImport: api.VolumeImport{Source: w.path(file), Group: group}}
		return errorOf(client.Follow(ctx, d, calls.ImportVolume, in, nil))
	})

	c.creates, c.initial = name, initial
	return c
}

// addSeed adds a file with the content of an imported volume.
func addSeed(at, file string) command {
	return plain(at, "seed add "+file, func(ctx context.Context, w *world, d *client.Client) error {
		if err := writeImage(w.path(file), slices.Repeat(content{1 << 40}, volumeBlocks)); err != nil {
			return err
		}
		return errorOf(client.Follow(ctx, d, calls.AddSeed, api.SeedAdd{Source: w.path(file)}, nil))
	})
}

func resizeVolume(at, name string, size int64) command {
	return plain(at, fmt.Sprintf("volume resize %s %d", name, size), func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.ResizeVolume(ctx, name, size))
	})
}

func deleteVolume(at, name string, drop bool) command {
	c := plain(at, "volume delete "+name+" --yes"+option(drop, "--drop-sessions"), func(ctx context.Context, _ *world, d *client.Client) error {
		return d.DeleteVolume(ctx, name, drop)
	})
	c.volume = name
	return c
}

func moveVolume(at, name, group string) command {
	return plain(at, "volume move "+name+" --copy-image --group "+group, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(client.Follow(ctx, d, calls.MoveVolume, calls.ToVolume[api.VolumeMove]{Volume: name, Body: api.VolumeMove{Group: group, CopyImage: true}}, nil))
	})
}

func setWrites(at, name, writes string) command {
	return plain(at, "volume writes "+name+" "+writes, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.SetWrites(ctx, name, api.Writes{Writes: writes}))
	})
}

func setAccess(at, name string) command {
	return plain(at, "volume access set "+name+" --host 127.0.0.1", func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.SetAccess(ctx, name, api.Access{Hosts: []api.AccessEntry{{Name: "127.0.0.1"}}}))
	})
}

func forgetHosts(at, name string) command {
	return plain(at, "session forget "+name, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(client.Do(ctx, d, calls.ForgetHosts, api.ForgetHostsRequest{Volume: name}))
	})
}

func revert(at, group string, in api.RevertRequest) command {
	line := "restore " + path.Join(group, in.Volume) + " --at " + in.Point +
		option(in.Yes, "--yes") + option(in.DiscardUnsent, "--discard-unsent")
	return command{
		at:        at,
		line:      line,
		group:     group,
		volume:    in.Volume,
		revertsTo: in.Point,
		run: func(ctx context.Context, _ *world, d *client.Client) (promise, error) {
			out, err := d.Revert(ctx, group, in, nil)
			return func(m *model, after *state) error {
				for _, x := range out.Volumes {
					v, want := after.volumes[at+"/"+x.Name], m.points[pointID(out.To)][x.Name]
					if v == nil || !v.content.grownFrom(want) {
						return fmt.Errorf("%s is %+v, want the content %v", x.Name, v, want)
					}
					if !in.Yes && !hasLineage(out.To, v.ID) {
						return fmt.Errorf("%s was filled from another volume without a confirmation", x.Name)
					}
				}
				return nil
			}, err
		},
	}
}

// revertByTime reverts to the time of a snapshot. It first takes the name away, so that the point
// may have to come from the journal, and gives it back to the point that the time selects. If the
// snapshot lacks the volume, the command uses the name instead: the time would select a point of
// the volume's former group, whose content the model does not know.
func revertByTime(at, group string, in api.RevertRequest) command {
	name := in.Point
	c := revert(at, group, in)
	c.line = strings.Replace(c.line, "--at "+name, "--at TIME-OF-"+name, 1)
	c.snapshot = name

	c.run = func(ctx context.Context, w *world, d *client.Client) (promise, error) {
		rename := func(point, to string) (api.Snapshot, error) {
			return client.Do(ctx, d, calls.NameSnapshot, calls.ToPoint[api.SnapshotName]{
				Group: group,
				Point: point,
				Body:  api.SnapshotName{Name: to},
			})
		}

		was, err := d.Snapshot(ctx, group, name)
		if err != nil {
			return nil, err
		}

		if in.Volume != "" {
			if v, err := d.Volume(ctx, in.Volume); err != nil || !hasLineage(was, v.ID) {
				return revert(at, group, in).run(ctx, w, d)
			}
		}

		// From here on, an error is no refusal, because the name may be gone. Retention may delete
		// the point before the call answers.
		if _, err := rename(name, ""); err != nil && !errors.Is(err, api.ErrNotFound) {
			return nil, errors.New(err.Error())
		}

		time.Sleep(retentionPause)

		got, err := client.Follow(ctx, d, calls.AssembleSnapshot, calls.AssembleSnapshotIn{Group: group, Time: was.Time}, nil)
		switch {
		case err != nil:
			return nil, errors.New(err.Error())
		case got.Time.Before(was.Time): // the journal has a gap there
			return nil, nil
		case got.Point.Digest != was.Point.Digest:
			return func(*model, *state) error { return fmt.Errorf("the time selects %+v, want %+v", got, was) }, nil
		}

		named, err := rename(fmt.Sprint(got.Point.End), name)
		if err != nil || named.Point.Digest != was.Point.Digest {
			return nil, fmt.Errorf("the point was not named again: %v", err)
		}

		byTime := in
		byTime.Point, byTime.Time = "", was.Time
		kept, err := revert(at, group, byTime).run(ctx, w, d)
		if err != nil {
			return nil, errors.New(err.Error())
		}
		return kept, nil
	}

	return c
}

// retentionPause usually suffices for retention to delete a point. The result of revertByTime does
// not depend on it.
const retentionPause = 1200 * time.Millisecond

// hasLineage reports whether a point contains the volume with an ID, or a volume of the same
// lineage.
func hasLineage(point api.Snapshot, id string) bool {
	return slices.ContainsFunc(point.Volumes, func(v api.SnapshotVolume) bool { return sameLineage(v.ID, id) })
}

func sameLineage(a, b string) bool {
	x, errA := ident.ParseUUID(a)
	y, errB := ident.ParseUUID(b)
	return errA == nil && errB == nil && ident.VolumeID{UUID: x}.SameLineage(ident.VolumeID{UUID: y})
}

func createSnapshot(at, group, name string) command {
	return command{
		at:   at,
		line: fmt.Sprintf("snapshot create %s/VOLUME@%s", group, name),
		run: func(ctx context.Context, _ *world, d *client.Client) (promise, error) {
			out, err := d.CreateSnapshot(ctx, group, name)
			return func(m *model, after *state) error {
				if _, ok := after.snapshots[snapshotKey{out.GroupID, name}]; !ok {
					return errors.New("the provider does not have it")
				}
				for _, v := range out.Volumes {
					if got := m.points[pointID(out)][v.Name]; !m.recoverableOf(out.GroupID, v.ID).allows(got) {
						return fmt.Errorf("it holds %v of %s, want %v", got, v.Name, m.recoverableOf(out.GroupID, v.ID))
					}
				}
				return nil
			}, err
		},
	}
}

func createMoment(at, name string, groups []string) command {
	return plain(at, fmt.Sprintf("snapshot create %s@%s", strings.Join(groups, ","), name), func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(client.Do(ctx, d, calls.CreateMoment, calls.With[api.MomentCreate]{Body: api.MomentCreate{Name: name, Groups: groups}}))
	})
}

func deleteSnapshot(at, group, name string) command {
	c := plain(at, fmt.Sprintf("snapshot delete %s/VOLUME@%s", group, name), func(ctx context.Context, _ *world, d *client.Client) error {
		return d.DeleteSnapshot(ctx, group, name)
	})
	c.group, c.snapshot = group, name
	return c
}

func renameSnapshot(at, group, name, to string) command {
	c := plain(at, fmt.Sprintf("snapshot name %s/VOLUME@%s %s", group, name, to), func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(client.Do(ctx, d, calls.NameSnapshot, calls.ToPoint[api.SnapshotName]{
			Group: group,
			Point: name,
			Body:  api.SnapshotName{Name: to},
		}))
	})
	c.group, c.snapshot = group, name
	return c
}

func setRetention(at, group string, last uint32) command {
	return plain(at, fmt.Sprintf("snapshot retention %s/VOLUME --keep-last %d --keep-journal 1h", group, last), func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.SetRetention(ctx, group, api.RetentionSet{Retention: api.Retention{Last: last, JournalSeconds: 3600}}))
	})
}

func serveClone(group, point, name string) command {
	return plain(node, fmt.Sprintf("snapshot serve %s/VOLUME@%s --all-volumes --name %s", group, point, name), func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.CreateClone(ctx, api.CloneCreate{Group: group, Point: point, Name: name}))
	})
}

// deleteClone deletes the first clone. It takes no name, because the clones of instant cutovers
// have random names.
func deleteClone() command {
	return plain(node, "clone delete FIRST-CLONE", func(ctx context.Context, _ *world, d *client.Client) error {
		clones, err := d.Clones(ctx)
		if err != nil || len(clones) == 0 {
			return cmp.Or(err, api.ErrNotFound)
		}
		return d.DeleteClone(ctx, clones[0].Name, false)
	})
}

func addDisk(at, volume, file, policy string) command {
	return plain(at, fmt.Sprintf("disk add %s raw %s --policy %s", volume, file, policy), func(ctx context.Context, w *world, d *client.Client) error {
		return errorOf(d.AddDisk(ctx, api.DiskAdd{Volume: volume, Kind: "raw", Place: w.path(file), Policy: policy}))
	})
}

func detachDisk(at, file string) command {
	return plain(at, "disk detach ID-OF-"+file+" --force", func(ctx context.Context, w *world, d *client.Client) error {
		disks, err := d.Disks(ctx)
		if i := slices.IndexFunc(disks, func(x api.Disk) bool { return x.Place == w.path(file) }); i >= 0 {
			return d.ForceDetachDisk(ctx, disks[i].ID)
		}
		return cmp.Or(err, api.ErrNotFound)
	})
}

func createGroup(at, name string) command {
	return plain(at, "group create "+name, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.CreateGroup(ctx, api.GroupCreate{Name: name}))
	})
}

func deleteGroup(at, name string) command {
	c := plain(at, "group delete "+name+" --yes", func(ctx context.Context, _ *world, d *client.Client) error { return d.DeleteGroup(ctx, name) })
	c.replaces = name
	return c
}

func purgeGroup(name string) command {
	c := plain(node, "group purge "+name+" --yes", func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(client.Do(ctx, d, calls.PurgeGroup, calls.With[api.GroupPurge]{Body: api.GroupPurge{Group: name}}))
	})
	c.purges = name
	return c
}

func grantGroup(name, to string) command {
	return plain(node, "group grant "+name+" --to "+to, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.Grant(ctx, api.Grant{Group: name, Gateway: to}))
	})
}

func setQuota(name string, bytes int64) command {
	c := plain(node, fmt.Sprintf("group quota %s %d", name, bytes), func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.SetQuota(ctx, name, api.QuotaSet{Bytes: bytes}))
	})
	c.mayWait = true // it can hold up the other command of its step
	return c
}

func setMode(at, group, mode string) command {
	return plain(at, "group mode "+group+" "+mode, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.SetGroupMode(ctx, group, api.GroupMode{Mode: mode}))
	})
}

func setWeight(at, group string, weight int) command {
	return plain(at, fmt.Sprintf("group weight %s %d", group, weight), func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.ChangeGroup(ctx, group, api.GroupChange{Weight: &weight}))
	})
}

func setStandby(at, group, mode string) command {
	return plain(at, "group standby "+mode+" "+group, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.ChangeGroup(ctx, group, api.GroupChange{Standby: &api.StandbyPolicy{Mode: mode}}))
	})
}

func cancelRestore(at, group string) command {
	c := plain(at, "group restore "+group+" --cancel", func(ctx context.Context, _ *world, d *client.Client) error {
		var err error
		for range 20 { // the restore of the same step may not have begun yet
			if _, err = d.DecideGroup(ctx, group, api.GroupAct{Act: api.ActCancel}); err == nil || ctx.Err() != nil {
				break
			}
		}
		return err
	})
	c.decides = true
	return c
}

// decide is weir group restore, takeover and overwrite. The disks of in are file names.
func decide(at, group string, in api.GroupAct) command {
	c := command{
		at:      at,
		line:    "group " + in.Act + " " + group + option(in.From != "", "--from "+in.From) + fileOptions("--disk", in.Disks),
		decides: true,
		disks:   in.Disks,
	}

	if in.Act == api.ActRestore {
		c.replaces, c.restores = group, group
	}

	c.run = func(ctx context.Context, w *world, d *client.Client) (promise, error) {
		st, err := d.Status(ctx)
		if err != nil {
			return nil, err
		}

		atNode, _ := w.api(node).Status(ctx)                   // the node may have been killed
		force := slices.ContainsFunc(atNode.Groups, overQuota) // the present gateway cannot send its last writes
		decision, err := workflow.Decide(ctx, d, st, group, api.GroupAct{
			Act:   in.Act,
			From:  in.From,
			Disks: w.paths(in.Disks),
			Force: force,
		})
		if err != nil {
			return nil, err
		}

		_, err = decision.Wait(ctx, func(workflow.Stage) {})
		return func(m *model, after *state) error {
			for _, v := range after.volumesOf(at, group) {
				if want := m.recoverableOf(v.GroupID, v.ID); in.Act == api.ActRestore && len(in.Disks) == 0 && !want.allows(v.content) {
					return fmt.Errorf("%s holds %v, and the provider had %v", v.Name, v.content, want)
				}
			}
			return nil
		}, err
	}

	return c
}

// startMigration starts a migration. The places of in are file names.
func startMigration(at, group string, in api.MigrationStart) command {
	line := "migrate start " + group + option(in.Handover, "--handover") + option(in.Instant, "--instant") + fileOptions("--place", in.Places)
	return plain(at, line, func(ctx context.Context, w *world, d *client.Client) error {
		return errorOf(d.StartMigration(ctx, group, api.MigrationStart{
			Handover: in.Handover,
			Instant:  in.Instant,
			Places:   w.paths(in.Places),
		}))
	})
}

func abortMigration(at, group string) command {
	return plain(at, "migrate abort "+group, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(d.AbortMigration(ctx, group))
	})
}

func closeMigration(at, group string) command {
	return plain(at, "migrate close "+group, func(ctx context.Context, _ *world, d *client.Client) error {
		return errorOf(client.Do(ctx, d, calls.CloseMigration, calls.OfGroup{Group: group}))
	})
}

func cutover(at, group string) command {
	return command{
		at:   at,
		line: "migrate cutover " + group,
		run: func(ctx context.Context, _ *world, d *client.Client) (promise, error) {
			began := time.Now()
			out, err := d.Cutover(ctx, group, quiet)
			return func(m *model, after *state) error {
				if out.Ended.Before(began) { // it repeats an earlier result, and the disks may have been used since
					if out.Elsewhere == nil {
						return errors.New("an earlier cutover is reported although its group has returned")
					}
					return nil
				}

				places := map[string]string{}
				for _, d := range out.Disks {
					places[d.Volume] = d.Place
				}

				for _, v := range cmp.Or(out.Clone, &api.MigrationClone{}).Volumes {
					places[v.Volume] = v.Place
				}

				for _, v := range after.volumesOf(at, group) {
					if !readOnly(after.group(at, v.GroupID)) {
						return errors.New("the source still accepts writes")
					}
					m.cutOver = append(m.cutOver, v)
					if got, err := readImage(places[v.Name]); !out.Handover && !slices.Equal(got, v.content) {
						return fmt.Errorf("the destination of %s holds %v, want %v: %v", v.Name, got, v.content, err)
					}
				}

				return nil
			}, err
		},
	}
}

func failover(name string, force bool, disks map[string]string) command {
	return command{
		at:      node,
		line:    "failover " + name + option(force, "--force") + fileOptions("--disk", disks),
		decides: true,
		run: func(ctx context.Context, w *world, d *client.Client) (promise, error) {
			out, err := d.Failover(ctx, api.FailoverRequest{Group: name, Force: force, Disks: w.paths(disks)}, quiet)
			return yieldsVolumes(out), err
		},
	}
}

func failoverGateway(name string) command {
	return command{
		at:      node,
		line:    "failover " + name + " --force",
		decides: true,
		run: func(ctx context.Context, _ *world, d *client.Client) (promise, error) {
			in := api.FailoverGroupsRequest{Groups: []string{name}, Force: true}
			out, err := client.Follow(ctx, d, calls.FailoverGroups, in, quiet)
			return yieldsVolumes(out.Items...), err
		},
	}
}

// yieldsVolumes is the promise of a failover: each volume has a disk, which holds what the provider
// had.
func yieldsVolumes(groups ...api.Failover) promise {
	return func(m *model, _ *state) error {
		for _, g := range groups {
			if len(g.Lacking) > 0 {
				return fmt.Errorf("it has no disks for %v", g.Lacking)
			}
			for _, d := range g.Disks {
				if got, err := readImage(d.Place); err != nil || !m.recoverableOf(g.ID, d.VolumeID).allows(got) {
					return fmt.Errorf("disk %s holds %v, want %v: %v", d.Place, got, m.recoverableOf(g.ID, d.VolumeID), err)
				}
			}
		}
		return nil
	}
}
