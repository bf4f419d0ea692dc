package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

const (
	// machineFile is in the group's directory, so that a restore sets it aside. The restored group
	// then continues with the definition of the cluster's newest point.
	machineFile        = "machine.json"
	machineVersionsMax = 64 // more can only accumulate while nothing is committed
	machineRetry       = time.Minute
)

// machineVersion is the definition of the points that end after a sequence number, up to the next
// version.
type machineVersion struct {
	After      ident.Seq `json:"after"`
	Definition string    `json:"definition"` // from machinedef.Encode
}

// machineRecord is the content of machineFile.
type machineRecord struct {
	Versions []machineVersion `json:"versions"`
}

// machineHistory holds the machine definitions that were set at this gateway and may still be
// needed for a commit.
type machineHistory struct {
	mu       sync.Mutex
	versions []machineVersion // oldest first

	// The latest attempt to send a definition. Only the shipper uses it.
	sent struct {
		term       uint64
		definition string
		refused    time.Time // zero if the provider has stored it
	}
}

func (g *Group) machineRecordFile() recordfile.File {
	return recordfile.File(filepath.Join(g.Home.Dir(), machineFile))
}

// loadMachine reads the definitions. A damaged file does not keep the volumes from being served.
func (g *Group) loadMachine() {
	var stored machineRecord
	file := g.machineRecordFile()
	object, err := file.Load(g.Proc.Files, g.Home.ReportRepair)
	if err == nil {
		err = file.Decode(object, &stored)
	}

	for _, v := range stored.Versions {
		_, invalid := machinedef.Decode([]byte(v.Definition))
		err = cmp.Or(err, invalid)
	}

	if err == nil {
		g.machine.versions = stored.Versions
	} else if !errors.Is(err, os.ErrNotExist) {
		cause := fmt.Sprintf("the machine definition of group %s cannot be read on this gateway: %v", g.Name, err)
		g.Event("warning", "machine.damaged", api.Step(cause+". New recovery points keep the definition that the provider has. To check it, run",
			"weir group machine "+shell.Word(g.Name)))
	}
}

// SetMachine sets the machine definition of the points that are sealed after the call. It is
// durable on return, and does not need the provider. An unchanged definition costs nothing. An
// invalid one gives api.ErrInvalid.
func (g *Group) SetMachine(def api.MachineDefinition) error {
	encoded, err := machinedef.Encode(def)
	if err != nil {
		return err
	}
	if string(encoded) == g.localMachine() {
		return nil
	}

	sealed, err := g.Path.SealSpan(context.Background()) // durably, so that no crash can move the log's end before the version
	if err != nil {
		return apierr.FromVolume(err)
	}

	committed := g.Path.Ledger().Committed.End
	h := &g.machine
	h.mu.Lock()
	defer h.mu.Unlock()

	versions := append(slices.Clone(h.versions), machineVersion{sealed.End, string(encoded)})
	for len(versions) > 1 && versions[1].After <= committed || len(versions) > machineVersionsMax {
		versions = versions[1:]
	}

	if err := g.machineRecordFile().Write(g.Proc.Files, machineRecord{versions}); err != nil {
		return fmt.Errorf("storing the machine definition of group %s: %w", g.Name, err)
	}

	h.versions = versions
	return nil
}

// SealMachine is like SetMachine, but also seals a point, so that an idle group sends the
// definition too. It returns the end of that point.
func (g *Group) SealMachine(ctx context.Context, def api.MachineDefinition) (ident.Seq, error) {
	if err := g.SetMachine(def); err != nil {
		return 0, err
	}
	if err := g.Path.SealEmpty(ctx); err != nil {
		return 0, apierr.FromVolume(err)
	}
	end, err := g.Path.Seal(ctx, "")
	return end, apierr.FromVolume(err)
}

// localMachine returns the newest definition that was set at this gateway, or "".
func (g *Group) localMachine() string { return g.machine.at(^ident.Seq(0)) }

// at returns the definition of the point with the given end, or "".
func (h *machineHistory) at(end ident.Seq) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, v := range slices.Backward(h.versions) {
		if v.After < end {
			return v.Definition
		}
	}
	return ""
}

// Machine returns the stored form of the group's present definition, which is empty if there is
// none. pending reports that the provider is not known to have it. An error means that only the
// provider could have a definition, and that it does not answer.
func (g *Group) Machine(ctx context.Context) (definition []byte, pending bool, err error) {
	local, id := g.localMachine(), g.Path.ID()
	if g.Shipper == nil {
		return []byte(local), local != "", nil
	}

	if local != "" { // the answer is not worth a long wait
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
	}

	definition, err = g.Cluster.Machine(ctx, id.UUID[:], 0)
	switch {
	case local != "":
		return []byte(local), local != string(definition), nil
	case errors.Is(err, api.ErrNotFound): // the cluster does not know the group yet
		return nil, false, nil
	}

	return definition, false, err
}

// NewestMachine is like Machine, but asks the provider only if this gateway has set no definition.
func (g *Group) NewestMachine(ctx context.Context) (definition []byte, err error) {
	if local := g.localMachine(); local != "" {
		return []byte(local), nil
	}
	definition, _, err = g.Machine(ctx)
	return definition, err
}

// sendMachine is called before each commit. It sends the definition again in each session, because
// the cluster may have been rolled back. The client retries while the cluster is unreachable, so an
// error is a refusal. The data matters more than its definition, and is committed in any case.
func (g *Group) sendMachine(ctx context.Context, term uint64, end ident.Seq) {
	definition, sent, id := g.machine.at(end), &g.machine.sent, g.Path.ID()
	if p := g.Protector(); p != nil {
		definition = string(cluster.WithSuspect([]byte(definition), p.Suspect()))
	}

	repeat := sent.term == term && sent.definition == definition
	if definition == "" || repeat && (sent.refused.IsZero() || time.Since(sent.refused) < machineRetry) {
		return
	}

	_, err := rpc.NewPointsClient(g.client).SetMachine(ctx, &rpc.SetMachineRequest{
		Group:      id.UUID[:],
		Term:       term,
		Definition: []byte(definition),
	})
	if ctx.Err() != nil || errors.Is(err, rpc.ErrStaleTerm) { // the session ends
		return
	}

	sent.term, sent.definition, sent.refused = term, definition, time.Time{}
	if err == nil {
		return
	}

	if sent.refused = time.Now(); !repeat {
		g.Event("warning", "machine.refused", fmt.Sprintf("the provider has not stored the machine definition of group %s: %v. Replication continues, "+
			"but new recovery points do not have this definition. All nodes must be running and up to date", g.Name, err))
	}
}
