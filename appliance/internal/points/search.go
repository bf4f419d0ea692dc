package points

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/nodequery"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

const undoneNote = "A change that was undone between two stored points is not seen."

// deletionPoll is how often a slow read checks that its point still exists.
const deletionPoll = time.Second

// searchInput is the input of the search at the node.
type searchInput struct {
	Group  string `json:"group"` // for messages
	Volume string `json:"volume"`
	Path   []byte `json:"path"`
}

// fileSearch is one call of FindFile.
type fileSearch struct {
	cluster   *cluster.Client
	log       *slog.Logger
	in        calls.FindFileIn
	report    func(api.Progress)
	id        ident.UUID // names the search at the cluster's leader
	group     ident.GroupID
	groupName string
	history   history
	notes     []string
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

	input := searchInput{Group: name, Volume: in.Volume, Path: []byte(in.Path)}
	return s.searchQuery().Ask(ctx, s.cluster, input, report, &rpc.Point{Group: group.UUID[:]})
}

func (s *Reader) searchQuery() nodequery.Query[searchInput, api.FileSearch] {
	return nodequery.Query[searchInput, api.FileSearch]{Name: "search", Assembles: true, Run: s.searchAtNode}
}

func (s *Reader) searchAtNode(ctx context.Context, r nodequery.Request, in searchInput) (api.FileSearch, nodequery.Content, error) {
	group, err := rpc.ToGroup(r.Points[0].GetGroup())
	if err != nil {
		return api.FileSearch{}, nil, err
	}

	search := &fileSearch{
		cluster:   r.Cluster,
		log:       s.proc.Log,
		in:        calls.FindFileIn{Group: in.Group, Volume: in.Volume, Path: string(in.Path)},
		report:    r.Report,
		id:        ident.NewUUID(),
		group:     group,
		groupName: in.Group,
	}
	out, err := search.run(ctx)
	return out, nil, err
}

func (s *fileSearch) run(ctx context.Context) (api.FileSearch, error) {
	if err := s.readStored(ctx); err != nil {
		return api.FileSearch{}, err
	}

	newest := s.history.newestExisting()
	if newest == nil {
		err := fmt.Errorf("%w: the path %q is in none of the %s of %s", api.ErrNotFound, s.in.Path,
			english.Plural(len(s.history), "stored point", ""), s.in.Volume)
		notes := append(s.notes, "A file that was created and deleted between two stored points is not seen.",
			api.Step("To check the path, run", "weir snapshot ls "+shell.Word(s.reference()+"@"+api.LatestPoint)))
		return api.FileSearch{}, api.WithAdvice(err, notes...)
	}

	out := api.FileSearch{
		Volume:   s.in.Volume,
		Path:     newest.file.Path,
		Points:   len(s.history),
		Versions: s.history.versions(),
	}

	if s.history.lastLoss() >= 0 {
		defer s.end(ctx)
		if err := s.bisect(ctx); err != nil {
			return api.FileSearch{}, err
		}

		var err error
		if out.Found, err = s.keepFound(ctx); err != nil {
			return api.FileSearch{}, err
		}
	}

	out.Notes = append(s.notes, limitsOf(newest.version)...)
	return out, nil
}

func (s *fileSearch) reference() string { return s.in.Group + "/" + s.in.Volume }

func (s *fileSearch) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.notes, text) {
		s.notes = append(s.notes, text)
	}
}

// limitsOf says which changes of a path the search cannot see.
func limitsOf(v origin.Version) []string {
	switch {
	case v.Type == fs.Dir:
		return []string{"Only the directory's own entries are compared. For a change within one of them, search for its path.", undoneNote}
	case v.Size > origin.ComparedBytesMax:
		return []string{"A file of more than 1 MiB is compared by its size and modification time, which can reach the disk later than its content.", undoneNote}
	}
	return []string{undoneNote}
}

// storedPoints returns the readable points that contain the whole volume, oldest first.
func (s *fileSearch) storedPoints(ctx context.Context) (points []*rpc.PointInfo, _ error) {
	var before uint64
	for more := true; more; {
		page, err := cluster.RecoveryPointsBefore(ctx, s.cluster.Calls, s.group, before, cluster.PointsMax)
		if err != nil {
			return nil, apierr.FromCluster(err)
		}

		for _, p := range page.Points {
			before = p.GetNumber()
			if s.in.Volume == "" {
				if s.in.Volume, err = onlyVolume(p); err != nil {
					return nil, err
				}
			}
			if cluster.IsReadable(p) && s.hasVolume(p) {
				points = append(points, p)
			}
		}

		more = page.More && len(page.Points) > 0
	}

	if len(points) == 0 {
		return nil, fmt.Errorf("%w: no recovery point of group %s contains volume %q", api.ErrNotFound, s.groupName, s.in.Volume)
	}

	slices.Reverse(points)
	return points, nil
}

func (s *fileSearch) hasVolume(p *rpc.PointInfo) bool {
	_, err := pointdev.At(s.cluster.Calls, p, s.in.Volume, "")
	return err == nil
}

// readStored fills the history from the stored points. It leaves out those that cannot be read,
// unless that is true of all.
func (s *fileSearch) readStored(ctx context.Context) error {
	points, err := s.storedPoints(ctx)
	if err != nil {
		return err
	}

	// The newest points come first, because retention deletes them soonest.
	var failures []error
	for i, p := range slices.Backward(points) {
		s.report(api.Progress{What: "reading the stored points", Done: int64(len(points) - 1 - i), Total: int64(len(points)), Unit: "points"})

		seen, err := s.read(ctx, p)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			s.history = append(s.history, seen)
		case !s.isDeleted(ctx, p):
			failures = append(failures, err)
		}
	}

	slices.Reverse(s.history)
	if len(failures) == 0 {
		return nil
	}
	if s.history.newestExisting() == nil {
		return failures[0]
	}

	s.note("The search has left out %s in which the path cannot be read: %v.", english.Plural(len(failures), "stored point", ""), failures[0])
	return nil
}

func (s *fileSearch) isDeleted(ctx context.Context, p *rpc.PointInfo) bool {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	_, err := cluster.FindPoint(ctx, s.cluster.Calls, s.group.UUID[:], cluster.ExactLabel(p.GetPoint()))
	return errors.Is(err, api.ErrNotFound)
}

// whileStored returns a context that ends when the point is deleted. The cluster treats a read of a
// deleted point like one of a point that is about to be stored, so the read would wait for it.
func (s *fileSearch) whileStored(ctx context.Context, p *rpc.PointInfo) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for backoff.Sleep(ctx, deletionPoll) == nil {
			if s.isDeleted(ctx, p) {
				return
			}
		}
	}()
	return ctx, cancel
}

// read looks the path up in a point.
func (s *fileSearch) read(ctx context.Context, p *rpc.PointInfo) (sample, error) {
	seen := sample{point: p, until: timeOf(p)}
	volume, err := openVolume(s.cluster, p, volumeNames{Group: s.in.Group, Point: fmt.Sprint(p.GetPoint().GetEnd()), Volume: s.in.Volume})
	if err != nil {
		return seen, err
	}

	ctx, cancel := s.whileStored(ctx, p)
	defer cancel()
	volume.endReadsWith(ctx)

	files, err := volume.openFiles(ctx)
	if err != nil {
		return seen, err
	}
	if why := files.ReplayWarning(); why != "" {
		s.note("Some points may show a change too late: %s.", why)
	}

	name, err := pointdev.GuestPath(ctx, files, s.in.Path)
	if err != nil {
		return seen, err
	}

	file, err := files.Find(ctx, name)
	if file == nil {
		if why := files.PathWarning(name); err == nil && why != "" {
			s.note("Some points have parts that Weir cannot read: %s.", why)
		}
		return seen, volume.explain("ls", name, err)
	}

	entry := origin.Entry{Name: path.Base(file.Path), Path: file.Path, Inode: file.Inode}
	seen.file = new(describeEntry(entry))
	seen.version, err = file.Version()
	return seen, err
}

// bisect adds points of the journal to the history, until the last loss is known to the second.
func (s *fileSearch) bisect(ctx context.Context) error {
	for done := int64(0); ; done++ {
		i := s.history.lastLoss()
		before, after := &s.history[i], s.history[i+1]
		middle, steps := midpoint(before.until, timeOf(after.point))
		if steps == 0 {
			return nil
		}

		s.report(api.Progress{What: "searching the journal", Done: done, Total: done + steps, Unit: "points"})
		selected, err := s.cluster.PointAt(ctx, s.group, cluster.TimeQuery{Time: middle, Search: s.id[:], ClusterClock: true})
		if err != nil {
			return err
		}
		if journal := selected.Journal; journal != nil {
			s.note("Only the stored points were searched, because the journal cannot be used at present: %s.", journal.Unusable)
		}

		// Without a further point up to the middle, the version lasts until the next point.
		number := selected.Point.GetNumber()
		isBetween := number > before.point.GetNumber() && number < after.point.GetNumber()
		if !isBetween || !s.hasVolume(selected.Point) {
			before.until = middle
			continue
		}

		seen, err := s.read(ctx, selected.Point)
		if err != nil {
			return err
		}

		seen.until = middle
		s.history = slices.Insert(s.history, i+1, seen)
	}
}

// keepFound selects the point before the last loss as a user would, so that it outlasts the search.
func (s *fileSearch) keepFound(ctx context.Context) (*api.FoundVersion, error) {
	i := s.history.lastLoss()
	before, after := s.history[i], s.history[i+1]
	selected, err := s.cluster.PointAt(ctx, s.group, cluster.TimeQuery{Time: before.until, ClusterClock: true})
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return nil, err
	}

	found := &api.FoundVersion{
		Change:   changeBetween(before, after),
		File:     *before.file,
		Snapshot: describe.Snapshot(s.groupName, before.point, false),
		Time:     timeOf(before.point),
		By:       timeOf(after.point),
	}

	switch {
	case selected.Point.GetNumber() == before.point.GetNumber() && selected.Coverage.Clock == nil:
		found.Time, found.At = lastSecond(before, selected.Coverage)
	case s.isDeleted(ctx, before.point):
		return nil, api.Advise(fmt.Errorf("%w: the point of %s was deleted during the search", api.ErrConflict, api.TimeText(found.Time)),
			"search again")
	default: // a clock was wrong, so the time selects another point
		found.At = cluster.ExactLabel(before.point.GetPoint())
	}

	if fuller := s.history.fullerDirectory(i); fuller != nil {
		s.note("The directory has %s in this version, and had %d at %s. Its deletion may have begun earlier.",
			english.Plural(int(before.version.Size), "entry", "entries"), fuller.version.Size, timeOf(fuller.point).Format(pointtime.WithOffset))
	}

	found.Command = found.GetCommand(s.reference())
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

// end deletes the points that only this search has used, even if ctx has ended.
func (s *fileSearch) end(ctx context.Context) {
	if err := s.cluster.EndSearch(context.WithoutCancel(ctx), s.group, s.id[:]); err != nil {
		s.log.Warn("cannot delete the points of a search; they expire after a day", "group", s.groupName, "err", err)
	}
}
