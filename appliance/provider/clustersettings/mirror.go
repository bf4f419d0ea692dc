package clustersettings

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/plans/planservice"
	"github.com/weirstor/weir/appliance/points"
	"github.com/weirstor/weir/replicate/rpc"
)

// settings is the content of backup.ClusterFile, which docs/dev/formats/admin.md specifies.
type settings struct {
	MinimumDays uint32              `json:"minimum_days,omitempty"`
	Hosts       []host              `json:"hosts,omitempty"`
	Plans       []planservice.Saved `json:"plans,omitempty"`

	Retention        *api.Retention `json:"default_retention,omitempty"`
	StandbyDirectory string         `json:"standby_directory,omitempty"`

	Revocations []byte `json:"revocations,omitempty"`
	Locks       []lock `json:"locks,omitempty"`
}

type host struct {
	Role string `json:"role"`
	Name string `json:"name"`
	Site string `json:"site"`
}

// Mirror keeps the file of a provider node up to date. It is safe for concurrent use.
type Mirror struct {
	Proc     *daemon.Process
	Cluster  *cluster.Client
	Plans    *planservice.Service
	Policies *points.Policies

	mu sync.Mutex
}

// Sync updates the file, after it has applied that of a restored backup. Without a leader it
// changes nothing.
func (m *Mirror) Sync(ctx context.Context) {
	if m.Proc.Role != api.RoleProvider || m.Proc.CheckStarted() != nil {
		return
	}

	st, _, _ := m.Cluster.Latest()
	if st.GetLeader() == "" {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	text, err := os.ReadFile(m.path(backup.RestoredClusterFile))
	if err == nil {
		err = m.restore(ctx, text)
	} else if errors.Is(err, os.ErrNotExist) {
		err = m.save(ctx, st)
	}

	if err != nil {
		m.Proc.Log.Debug("the cluster's settings were not copied; retrying", "err", err)
	}
}

func (m *Mirror) path(name string) string { return filepath.Join(m.Proc.Config.Data, name) }

func (m *Mirror) save(ctx context.Context, cached *rpc.StatusReply) error {
	path := m.path(backup.ClusterFile)
	stored, _ := os.ReadFile(path) // a missing or damaged file is replaced
	pending := m.setPendingLocks(ctx, decodeOrEmpty(stored).Locks, cached)
	if text, err := m.encode(cached, pending); err != nil || bytes.Equal(text, stored) {
		return err
	}

	st, err := m.currentStatus(ctx)
	if err != nil {
		return err
	}

	text, err := m.encode(st, pending)
	if err == nil {
		err = m.Proc.Files.FS().MkdirAll(filepath.Dir(path))
	}
	if err != nil {
		return err
	}
	return m.Proc.Files.Replace(path, text)
}

// currentStatus first waits for the leader, because a node that is replaying its log lacks
// settings.
func (m *Mirror) currentStatus(ctx context.Context) (*rpc.StatusReply, error) {
	if _, err := m.Plans.Plans(ctx); err != nil {
		return nil, err
	}
	return m.Cluster.Refresh(ctx)
}

func (m *Mirror) encode(st *rpc.StatusReply, pending []lock) ([]byte, error) {
	saved, err := m.Plans.Export()
	if err != nil {
		return nil, err
	}

	s := settings{
		MinimumDays:      st.GetMinimumDays(),
		Plans:            saved,
		StandbyDirectory: st.GetDefaults().GetStandby().GetDirectory(),
	}

	if d := st.GetDefaults(); d.GetRuleChosen() {
		s.Retention = new(describe.Retention(d.GetRule()))
	}

	for _, h := range st.GetHosts() {
		if h.GetSite() != "" {
			s.Hosts = append(s.Hosts, host{h.GetRole(), h.GetName(), h.GetSite()})
		}
	}

	s.Revocations = m.Cluster.LocalNode.Revocations()
	s.Locks = append(locksOf(st), pending...)
	return json.Marshal(s)
}

func decodeOrEmpty(text []byte) (s settings) {
	if json.Unmarshal(text, &s) != nil {
		return settings{}
	}
	return s
}

// Restored returns the settings that a new cluster needs from its first moment, from a backup that
// was restored to a data directory. They are zero once the node has applied the backup.
func Restored(data string) (revocations []byte, minimumDays uint32) {
	text, _ := os.ReadFile(filepath.Join(data, backup.RestoredClusterFile)) // Sync reports a damaged file
	s := decodeOrEmpty(text)
	return s.Revocations, s.MinimumDays
}

const contents = "the revocations, the locks, the recovery plans, the sites, the defaults and the minimum retention"

// restore applies a restored file, unless the node has joined other nodes, whose settings are
// newer.
func (m *Mirror) restore(ctx context.Context, text []byte) error {
	st, err := m.currentStatus(ctx)
	if err != nil {
		return err
	}

	var s settings
	if err := json.Unmarshal(text, &s); err != nil {
		m.Proc.Event("error", "backup.damaged", fmt.Sprintf("%s is damaged: %v. Set "+contents+" again",
			m.path(backup.RestoredClusterFile), err))
	} else if len(st.GetNodes()) == 1 {
		if err := m.addMissing(ctx, s, st); err != nil {
			return err
		}
		if err := m.markLocksPending(s); err != nil {
			return err
		}
		m.Proc.Event("info", "backup.restored", contents+" were taken from the backup")
	}

	return m.Proc.Files.Rename(m.path(backup.RestoredClusterFile), m.path(backup.ClusterFile))
}

// addMissing changes no setting that the cluster has, so it can be repeated.
func (m *Mirror) addMissing(ctx context.Context, s settings, st *rpc.StatusReply) error {
	if err := m.addRevocations(ctx, s.Revocations); err != nil {
		return err
	}

	if st.GetMinimumDays() == 0 && s.MinimumDays > 0 {
		if _, err := m.Policies.SetMinimumRetention(ctx, api.MinimumRetentionSet{Days: s.MinimumDays}); err != nil {
			return err
		}
	}

	if err := m.addDefaults(ctx, s, st.GetDefaults()); err != nil {
		return err
	}

	for _, h := range s.Hosts {
		_, err := m.Cluster.ChangeHost(ctx, h.Role, h.Name, func(r *rpc.HostRecord) error {
			r.Site = cmp.Or(r.GetSite(), h.Site)
			return nil
		})
		if err != nil {
			return err
		}
	}

	return m.Plans.Import(ctx, s.Plans)
}

func (m *Mirror) addRevocations(ctx context.Context, saved []byte) error {
	if len(saved) == 0 {
		return nil
	}
	err := m.Cluster.LocalNode.RestoreRevocations(ctx, saved)
	if errors.Is(err, rpc.ErrBadRequest) {
		m.Proc.Event("error", "backup.damaged", fmt.Sprintf("the revocations of the backup were not restored: %v. Revoke those certificates again", err))
		return nil
	}
	return err
}

// addDefaults gives the standby directory to this node, whose name may differ from that of the lost
// one.
func (m *Mirror) addDefaults(ctx context.Context, s settings, have *rpc.Defaults) error {
	if s.Retention != nil && !have.GetRuleChosen() {
		if _, err := m.Policies.SetDefaults(ctx, api.DefaultsSet{Retention: s.Retention}); err != nil {
			return err
		}
	}

	if s.StandbyDirectory == "" || have.GetStandby().GetDirectory() != "" {
		return nil
	}

	_, err := m.Policies.SetDefaults(ctx, api.DefaultsSet{StandbyDirectory: &s.StandbyDirectory})
	if errors.Is(err, api.ErrInvalid) {
		m.Proc.Event("warning", "defaults.set", fmt.Sprintf("the default standby directory of the backup was not set: %v", err))
		return nil
	}

	return err
}
