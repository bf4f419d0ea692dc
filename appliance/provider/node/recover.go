package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/target/shell"
)

// Recovery holds the options of Recover.
type Recovery struct {
	Cluster string // cluster UUID; needed only if the certificates are lost
	Name    string // node name; needed only if the certificates are lost
	Aside   bool   // set aside the remaining Raft state

	AcceptLoss bool // drop the retained points that cannot be recovered
}

// Recovered describes what Recover found.
type Recovered struct {
	IndexRebuilt
	Cluster string           `json:"cluster"`
	Groups  []RecoveredGroup `json:"groups"`

	IndexKept bool     `json:"index_kept,omitempty"` // the node's index was intact
	Dropped   []string `json:"dropped,omitempty"`    // for each group, the retained points that were given up
}

// RecoveredGroup is a group of a Recovered.
type RecoveredGroup struct {
	ID     string    `json:"id"`
	Name   string    `json:"name,omitempty"` // "" if only the group's gateway knows it
	Points int       `json:"points"`
	Newest api.Point `json:"newest"`

	KeepsAll bool   `json:"keeps_all,omitempty"` // the retention policy is lost, so all points stay until one is set
	LockDays uint32 `json:"lock_days,omitempty"` // the lock period of locked points starts again
}

// Recover rebuilds a one-node cluster from a node's packs and bucket after the Raft state or
// majority is lost. The daemon must be stopped, and no other node of the old cluster may come back.
func Recover(ctx context.Context, cfg config.Config, how Recovery, log *slog.Logger, report func(api.Progress)) (Recovered, error) {
	l, alone, err := recoveryCertificates(cfg, how)
	if err != nil {
		return Recovered{}, err
	}

	opt := raftstore.Options{
		Name:              l.Identity.Name,
		DataDir:           filepath.Join(cfg.Data, "provider"),
		Listen:            cfg.Listen,
		Advertise:         cfg.Advertise,
		TLS:               l.TLS(),
		Encryption:        encryption(cfg.Encryption),
		Bucket:            bucketOf(cfg.S3),
		ReplicationFactor: cfg.Replicas,
		KeepLast:          cfg.KeepLast,
		Logger:            log,
	}

	if alone {
		opt.Listen, opt.ReplicationFactor = "127.0.0.1:0", 1
	}

	r, err := raftstore.Recover(ctx, opt, raftstore.Force{RaftAside: how.Aside, AcceptLoss: how.AcceptLoss}, readingPacks(report))
	if errors.Is(err, raftstore.ErrRaftStateExists) {
		err = api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err),
			"if the other nodes are lost permanently, or points are no longer available, add --force: it keeps all that this node holds; otherwise start the node")
	} else if errors.Is(err, raftstore.ErrWouldDrop) {
		for _, damage := range r.Damaged[:min(len(r.Damaged), damagesLogged)] {
			log.Warn("damaged or missing", "err", damage)
		}
		err = api.Advise(fmt.Errorf("%w: nothing was changed, because %w: %s", api.ErrConflict, err, strings.Join(describeDropped(r), "; ")),
			"put the missing files or objects back and run the command again, or recover a node that has these points; to continue without them, add --accept-loss")
	} else if errors.Is(err, raftstore.ErrBucketNeeded) {
		err = api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "give the node's settings by --config FILE, or --s3 URL; for a bucket that is lost, an empty one")
	} else if errors.Is(err, raftstore.ErrOwnKeyRevoked) {
		err = api.WithAdvice(fmt.Errorf("%w: %w", api.ErrConflict, err),
			api.Step("issue a new one from a directory DIR that has ca.key", "weir cert issue --ca DIR --out NEW --role node --name "+shell.Word(opt.Name)),
			fmt.Sprintf("copy its files into %s, and recover again", daemon.CertsDir(cfg)))
	}

	if err != nil {
		return Recovered{}, err
	}

	out := Recovered{
		IndexRebuilt: describeRebuilt(cfg, r.Result),
		Cluster:      l.Identity.Cluster.String(),
		IndexKept:    r.IndexKept,
		Dropped:      describeDropped(r),
	}

	for _, g := range r.Groups {
		out.Groups = append(out.Groups, RecoveredGroup{
			ID:       g.ID.String(),
			Name:     g.Name,
			Points:   g.Points,
			Newest:   describe.Point(g.Head),
			KeepsAll: g.KeepLast == 0,
			LockDays: g.LockDays,
		})
	}

	return out, nil
}

// damagesLogged limits the damaged files and objects that a stopped recovery names.
const damagesLogged = 100

func describeDropped(r raftstore.Recovered) (groups []string) {
	for _, d := range r.Dropped {
		name := cmp.Or(d.GroupName, d.Group.String())
		text := fmt.Sprintf("%s of group %s", english.Plural(d.Points, "point", ""), name)
		if d.Points == 0 {
			text = fmt.Sprintf("all points of group %s, which has no complete manifest in the bucket", name)
		} else if len(d.Snapshots) > 0 {
			text += fmt.Sprintf(", including the %s %s", english.PluralWord(len(d.Snapshots), "snapshot", ""), strings.Join(d.Snapshots, ", "))
		}
		groups = append(groups, text)
	}
	return groups
}

// recoveryCertificates returns the node's certificate. alone reports that the directory belongs to
// weir up. If there are no certificates, it creates new ones for the cluster that how names.
func recoveryCertificates(cfg config.Config, how Recovery) (l *certs.Loaded, alone bool, err error) {
	dir, now := daemon.CertsDir(cfg), time.Now()
	if there, err := daemon.Exists(filepath.Join(dir, "ca")); err != nil || there {
		if err == nil {
			l, _, err = daemon.OwnCertificates(dir, now)
		}
		return l, true, err
	}

	l, err = certs.Open(dir) // one from a backup may have expired; the node renews it at its start
	if how.Cluster == "" || !errors.Is(err, os.ErrNotExist) {
		return l, false, err
	}

	id, err := ident.ParseUUID(how.Cluster)
	if err != nil {
		return nil, false, fmt.Errorf("%w: cluster: %w", api.ErrInvalid, err)
	}
	if _, err := certs.ReinitCluster(ident.ClusterID{UUID: id}, dir, how.Name, now); err != nil {
		return nil, false, err
	}

	l, err = certs.Load(dir, now)
	return l, false, err
}

// encryption converts the encryption settings to node options.
func encryption(e config.Encryption) raftstore.Encryption {
	return raftstore.Encryption{
		KeyFile:       e.KeyFile,
		Command:       e.Command,
		OlderKeyFiles: e.Older.KeyFiles,
		OlderCommand:  e.Older.Command,
		Off:           !bool(e.NewPacks),
	}
}

// DataKey describes one key of a provider's key ring.
type DataKey struct {
	Group   string    `json:"group"`
	Key     string    `json:"key"`
	Created time.Time `json:"created"`
	Active  bool      `json:"active"` // new packs are encrypted with it
	Wrapped string    `json:"wrapped_by"`
}

// Keys manages the data keys of a stopped provider, and returns the resulting keys. rotate gives
// each group, or only the named one, a new data key. rewrap wraps all keys again with the
// configured master key.
func Keys(ctx context.Context, cfg config.Config, rotate, rewrap bool, group string, log *slog.Logger) ([]DataKey, error) {
	var only ident.GroupID
	if group != "" {
		u, err := ident.ParseUUID(group)
		if err != nil {
			return nil, fmt.Errorf("%w: group %q: %w", api.ErrInvalid, group, err)
		}
		only = ident.GroupID{UUID: u}
	}

	ring, err := raftstore.OpenKeyRing(ctx, filepath.Join(cfg.Data, "provider"), encryption(cfg.Encryption), rewrap, log)
	if err != nil {
		return nil, err
	}
	defer ring.Close()

	if rotate {
		if err := ring.RotateAll(ctx, only); err != nil {
			return nil, err
		}
	}

	var out []DataKey
	for _, k := range ring.List() {
		if only.IsZero() || k.Group == only {
			out = append(out, DataKey{
				Group:   k.Group.String(),
				Key:     k.ID.String(),
				Created: k.Created,
				Active:  k.Active,
				Wrapped: k.Wrapped,
			})
		}
	}

	return out, nil
}
