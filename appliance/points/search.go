package points

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sort"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/points/nodequery"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// blindProbesMax limits the scan of a volume on which no file system has been seen.
const blindProbesMax = 32

// searchInput is the input of the search at the node. The first point of the request names the volume's
// group, and the others name the groups to which the volume may have belonged.
type searchInput struct {
	Group  string    `json:"group"` // for messages
	Volume string    `json:"volume"`
	Path   []byte    `json:"path"`
	Before time.Time `json:"before,omitzero"`
}

// FindFile implements admin.PointFiles.
func (s *Reader) FindFile(ctx context.Context, in calls.FindFileIn, report func(api.Progress)) (api.FileSearch, error) {
	if _, err := s.cluster.Up(); err != nil {
		return api.FileSearch{}, err
	}

	lookup, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	group, name, err := s.groups.ID(lookup, in.Group)
	if err != nil {
		return api.FileSearch{}, err
	}

	// A volume moves only between the groups of one gateway. The status shows no points of a group that
	// this process may not read.
	known := s.cluster.KnownGroups()
	own := cluster.GroupByID(&rpc.StatusReply{Groups: known}, group.String())
	groups := []*rpc.Point{{Group: group.UUID[:]}}
	names := map[string]string{group.String(): name}
	for _, g := range known {
		if own == nil || g.GetGatewayName() != own.GetGatewayName() || g.GetPoints() == 0 {
			continue
		}
		if g != own {
			groups = append(groups, &rpc.Point{Group: g.GetGroup()})
			names[describe.UUID(g.GetGroup())] = g.GetName()
		}
	}

	// At a node, other gateways may have groups with the same names.
	var prefix string
	if !s.proc.HasGateway() && own != nil {
		prefix = own.GetGatewayName() + "/"
	}

	input := searchInput{Group: prefix + name, Volume: in.Volume, Path: []byte(in.Path), Before: in.Before}
	out, err := s.searchQuery().Ask(ctx, s.cluster, input, report, groups...)
	if err != nil {
		return out, err
	}

	nameFormer := func(former *api.FormerGroup) {
		if former != nil {
			former.Name = prefix + names[former.ID]
		}
	}
	for _, v := range out.Versions {
		nameFormer(v.Former)
	}
	for _, found := range []*api.FoundVersion{out.Found, out.Latest} {
		if found != nil {
			nameFormer(found.Former)
			found.Snapshot.Group = names[found.Snapshot.GroupID]
		}
	}

	out.SetCommands(input.Group + "/" + out.Volume)
	return out, nil
}

func (s *Reader) searchQuery() nodequery.Query[searchInput, api.FileSearch] {
	return nodequery.Query[searchInput, api.FileSearch]{Name: "search", Assembles: true, Run: s.searchAtNode}
}

func (s *Reader) searchAtNode(ctx context.Context, r nodequery.Request, in searchInput) (api.FileSearch, nodequery.Content, error) {
	search := &fileSearch{
		cluster:     r.Cluster,
		log:         s.proc.Log,
		in:          in,
		id:          ident.NewUUID(),
		assembledIn: map[ident.GroupID]bool{},
		typed:       newHostPath(string(in.Path)),
		path:        string(in.Path),
	}
	search.finder = lossFinder{journal: search, report: r.Report}

	for _, p := range r.Points {
		group, err := rpc.ToGroup(p.GetGroup())
		if err != nil {
			return api.FileSearch{}, nil, err
		}
		search.groups = append(search.groups, group)
	}

	defer search.release(ctx)
	out, err := search.run(ctx)
	return out, nil, err
}

// fileSearch is one call of FindFile.
type fileSearch struct {
	cluster *cluster.Client
	log     *slog.Logger
	in      searchInput
	groups  []ident.GroupID // as in searchInput
	finder  lossFinder
	notes   []string

	id          ident.UUID // names the search at the cluster's leader
	assembledIn map[ident.GroupID]bool

	volumeID     []byte
	afterHistory *rpc.PointInfo // the first stored point after in.Before, or nil

	typed         *hostPath
	path          string // within the volume
	isScanning    bool   // path follows typed
	hasPath       bool   // some point has it
	hasFileSystem bool   // some point has one
	editions      int
	unreadable    error // of the first point that was left out
}

func (s *fileSearch) run(ctx context.Context) (api.FileSearch, error) {
	points, err := s.storedPoints(ctx)
	if err != nil {
		return api.FileSearch{}, err
	}

	// The path as it was typed takes precedence over any reading of it as a host's path.
	if err := s.readStored(ctx, points); err != nil {
		return api.FileSearch{}, err
	}
	if !s.hasPath && s.typed.inVolume() != s.path {
		s.path = s.typed.inVolume()
		if err := s.readStored(ctx, points); err != nil {
			return api.FileSearch{}, err
		}
	}
	if !s.hasPath && s.unreadable != nil {
		return api.FileSearch{}, s.unreadable
	}

	out := api.FileSearch{Volume: s.in.Volume, Points: len(s.finder.history), Versions: s.finder.history.versions(s.formerOf)}
	if err := s.extendByJournal(ctx, out.Points); err != nil {
		return api.FileSearch{}, err
	}

	first, last, err := s.finder.find(ctx)
	if err != nil {
		return api.FileSearch{}, err
	}
	if out.Found, err = s.keep(ctx, first); err != nil {
		return api.FileSearch{}, err
	}
	if last != first {
		if out.Latest, err = s.keep(ctx, last); err != nil {
			return api.FileSearch{}, err
		}
	}

	newest := s.finder.history.newestExisting()
	out.Path = newest.file.Path
	if s.path != string(s.in.Path) {
		s.note("The volume has no path %q, so the search has used %q.", s.in.Path, s.path)
	}
	if newest.version.Type == fs.Dir {
		s.note("Only the directory's own entries are compared. For a change within one of them, search for its path.")
	}

	out.Notes = append(s.notes, "A change that was undone between two stored points may not be seen.")
	return out, nil
}

func (s *fileSearch) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.notes, text) {
		s.notes = append(s.notes, text)
	}
}

func (s *fileSearch) noteUnreadable(err error) {
	if s.unreadable == nil {
		s.unreadable = err
		s.note("The search has left out points in which the path cannot be read: %v.", err)
	}
}

// pointsOf returns the readable points of a group, oldest first.
func (s *fileSearch) pointsOf(ctx context.Context, group ident.GroupID) (points []*rpc.PointInfo, _ error) {
	var before uint64
	for more := true; more; {
		page, err := cluster.RecoveryPointsBefore(ctx, s.cluster.Calls, group, before, cluster.PointsMax)
		if err != nil {
			return nil, apierr.FromCluster(err)
		}

		for _, p := range page.Points {
			before = p.GetNumber()
			if cluster.IsReadable(p) {
				points = append(points, p)
			}
		}
		more = page.More && len(page.Points) > 0
	}

	slices.Reverse(points)
	return points, nil
}

// storedPoints returns the points that contain the whole volume and are not after in.Before, oldest
// first.
func (s *fileSearch) storedPoints(ctx context.Context) ([]*rpc.PointInfo, error) {
	own, err := s.pointsOf(ctx, s.groups[0])
	if err != nil {
		return nil, err
	}
	if err := s.identifyVolume(own); err != nil {
		return nil, err
	}

	// Another group counts only while the volume was not in its own, because a restored group may have
	// a volume with the same ID.
	wasAway := func(p *rpc.PointInfo) bool {
		next := sort.Search(len(own), func(i int) bool { return own[i].GetTime() > p.GetTime() })
		return next == 0 || !s.hasVolume(own[next-1]) || (next < len(own) && !s.hasVolume(own[next]))
	}

	points := slices.DeleteFunc(slices.Clone(own), func(p *rpc.PointInfo) bool { return !s.hasVolume(p) })
	for _, group := range s.groups[1:] {
		others, err := s.pointsOf(ctx, group)
		if err != nil && !errors.Is(err, api.ErrNotFound) {
			return nil, err
		}

		for _, p := range others {
			if s.hasVolume(p) && wasAway(p) {
				i := sort.Search(len(points), func(i int) bool { return precedes(p, points[i]) })
				points = slices.Insert(points, i, p)
			}
		}
	}

	isLater := func(p *rpc.PointInfo) bool { return !s.in.Before.IsZero() && timeOf(p).After(s.in.Before) }
	if i := slices.IndexFunc(points, isLater); i >= 0 {
		s.afterHistory = points[i]
		points = points[:i]
	}
	return points, nil
}

// identifyVolume finds the volume in the newest of a group's points that has it.
func (s *fileSearch) identifyVolume(points []*rpc.PointInfo) (err error) {
	for _, p := range slices.Backward(points) {
		if s.in.Volume == "" && len(p.GetVolumes()) > 0 {
			if s.in.Volume, err = onlyVolume(p); err != nil {
				return err
			}
		}

		if d, err := pointdev.At(s.cluster.Calls, p, s.in.Volume, ""); err == nil {
			s.volumeID = d.Volume.UUID[:]
			return nil
		}
	}
	return fmt.Errorf("%w: no recovery point of group %s contains volume %q", api.ErrNotFound, s.in.Group, s.in.Volume)
}

// volumeIn returns the name of the volume in a point. In another group, only its ID identifies it.
func (s *fileSearch) volumeIn(p *rpc.PointInfo) string {
	if groupOf(p) == s.groups[0] {
		return s.in.Volume
	}

	for _, v := range p.GetVolumes() {
		if bytes.Equal(v.GetVolume(), s.volumeID) {
			return v.GetName()
		}
	}
	return describe.UUID(s.volumeID)
}

func (s *fileSearch) hasVolume(p *rpc.PointInfo) bool {
	_, err := pointdev.At(s.cluster.Calls, p, s.volumeIn(p), "")
	return err == nil
}

// formerOf returns nil for a point of the volume's own group. The caller of the search adds the name.
func (s *fileSearch) formerOf(p *rpc.PointInfo) *api.FormerGroup {
	if groupOf(p) == s.groups[0] {
		return nil
	}
	return &api.FormerGroup{ID: groupOf(p).String(), Volume: s.volumeIn(p)}
}

// readStored fills the history from the stored points. It leaves out those that cannot be read.
func (s *fileSearch) readStored(ctx context.Context, points []*rpc.PointInfo) error {
	// The newest points come first, because retention deletes them soonest.
	var newestFirst history
	for i, p := range slices.Backward(points) {
		s.finder.report(api.Progress{What: "reading the stored points", Done: int64(len(points) - 1 - i), Total: int64(len(points)), Unit: "points"})

		seen, err := s.read(ctx, p, newestFirst[max(len(newestFirst)-1, 0):])
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			newestFirst = append(newestFirst, seen)
		case !s.isDeleted(ctx, p):
			s.noteUnreadable(err)
		}
	}

	slices.Reverse(newestFirst)
	s.finder.history = newestFirst
	return nil
}

// extendByJournal adds the times that the stored points do not cover, as far as the search needs them.
// It returns api.ErrNotFound if no point has the path. stored is the number of the stored points.
func (s *fileSearch) extendByJournal(ctx context.Context, stored int) error {
	f := &s.finder
	s.isScanning = !s.hasPath
	if s.afterHistory != nil {
		if err := f.probeAt(ctx, s.in.Before); err != nil {
			return err
		}
	}

	if len(f.history) == 0 && s.afterHistory != nil {
		return cmp.Or(s.unreadable, cluster.NoPointError(s.in.Before, timeOf(s.afterHistory)))
	}
	if len(f.history) == 0 {
		return api.Advise(fmt.Errorf("%w: the points were deleted during the search", api.ErrConflict), "search again")
	}
	if f.history.lastLoss() >= 0 {
		return nil
	}

	// The journal may begin before the oldest stored point.
	start, err := s.journalStart(ctx)
	if err != nil {
		return err
	}
	if !start.IsZero() && f.history.at(start) < 0 {
		if err := f.probeAt(ctx, start); err != nil {
			return err
		}
	}

	inStored := english.Plural(stored, "stored point", "")
	if !s.hasPath && !start.IsZero() {
		note := fmt.Sprintf("The path is in none of the %s, so the search continues in the journal. If the path is wrong, cancel it.", inStored)
		if err := f.scan(ctx, start, note, s.afterMiss); err != nil {
			return err
		}
	}

	if f.history.newestExisting() != nil {
		return nil
	}
	if !s.hasFileSystem {
		return s.errNoFileSystem()
	}

	err = fmt.Errorf("%w: the path %q is in none of the %s of %s", api.ErrNotFound, s.in.Path, inStored, s.in.Volume)
	if !start.IsZero() {
		err = fmt.Errorf("%w, and in no second of the journal since %s", err, start.Format(pointtime.WithOffset))
	}
	list := "weir snapshot ls " + shell.Word(s.in.Group+"/"+s.in.Volume+"@"+api.LatestPoint)
	return api.WithAdvice(err, append(s.notes, api.Step("Give the file's name with all its directories. To see them, browse the files, or run", list))...)
}

// afterMiss follows each point of a scan that lacks the path. A group has a limited number of assembled
// points, and further ones would displace those of other users.
func (s *fileSearch) afterMiss(ctx context.Context) error {
	s.release(ctx)
	if !s.hasFileSystem && s.finder.probes >= blindProbesMax {
		return s.errNoFileSystem()
	}
	return nil
}

func (s *fileSearch) errNoFileSystem() error {
	return api.Advise(fmt.Errorf("%w: volume %s has no file system that Weir can read", api.ErrNotFound, s.in.Volume),
		"mount a clone of a point to see its files")
}

// journalStart returns the time of the oldest point in the journals of the history's groups, or the zero
// time.
func (s *fileSearch) journalStart(ctx context.Context) (start time.Time, _ error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	for _, group := range s.groups {
		if !slices.ContainsFunc(s.finder.history, func(seen sample) bool { return groupOf(seen.point) == group }) {
			continue
		}

		reply, err := rpc.NewJournalClient(s.cluster.Conn).FindInJournal(ctx, &rpc.JournalRequest{Group: group.UUID[:]})
		if err != nil {
			return start, apierr.FromCluster(err)
		}

		first := reply.GetSequel().GetNext()
		isEarlier := start.IsZero() || first < start.UnixNano()
		if first != 0 && reply.GetUnusable() == "" && isEarlier {
			start = time.Unix(0, first)
		}
	}
	return start, nil
}

// keep selects the point of sample i as a user would, so that it outlasts the search. It returns nil for
// the index -1.
func (s *fileSearch) keep(ctx context.Context, i int) (*api.FoundVersion, error) {
	if i < 0 {
		return nil, nil
	}

	before, after := s.finder.history[i], s.finder.history[i+1]
	selected, err := s.cluster.PointAt(ctx, groupOf(before.point), cluster.TimeQuery{Time: before.until, ClusterClock: true})
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return nil, err
	}

	found := &api.FoundVersion{
		Change:   changeBetween(before, after),
		File:     *before.file,
		Snapshot: describe.Snapshot("", before.point, false),
		Former:   s.formerOf(before.point),
		Time:     timeOf(before.point),
		By:       timeOf(after.point),
	}

	switch {
	case selected.Point.GetNumber() == before.point.GetNumber() && selected.Coverage.Clock == nil:
		found.Time, found.At = lastSecond(before, selected.Coverage)
	case s.isDeleted(ctx, before.point):
		return nil, errDeletedMeanwhile(before.point)
	default: // a clock was wrong, so the time selects another point
		found.At = cluster.ExactLabel(before.point.GetPoint())
	}
	return found, nil
}

// lastSecond returns the latest time at which the volume is known to be as in the sample's point,
// and the text of that time for a command.
func lastSecond(seen sample, coverage *api.Coverage) (time.Time, string) {
	last := timeOf(seen.point)
	if coverage.State == api.CoverageComplete {
		last = seen.until
	} else if coverage.From.After(last) && !coverage.From.After(seen.until) {
		last = coverage.From
	}

	// A time in whole seconds means the end of that second, which may already have the change.
	end := last.Truncate(time.Second).Add(time.Second - 1)
	if end.After(seen.until) {
		return last, last.Format(time.RFC3339Nano)
	}
	return end, end.Format(pointtime.WithOffset)
}
