package gatewaytest

import (
	"context"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
)

// Step is a stop on an epoch's way through the gateway.
type Step string

// The steps in their order. What follows PutPack and comes before Answered happens at the provider.
const (
	Seal         Step = "seal"                // the record that ends the epoch is being written to the log
	Package      Step = "package"             // the first pack is made, nothing has been sent
	PutPack      Step = "put pack"            // the provider has the first pack, the gateway does not know
	Intent       Step = "intent"              // the intent to commit is being written
	Answered     Step = "answer lost"         // the provider has answered the commit, the gateway does not know
	Acknowledge  Step = "acknowledge"         // the outcome is being written
	Acknowledged Step = "acknowledge durable" // the outcome is being made durable
	Destage      Step = "destage"             // the epoch's content is being written to the base
)

// arm is what happens at a step, once.
type arm struct {
	at       Step
	reached  func() error
	put      bool // the provider has answered a pack of the epoch
	answered bool // the provider has answered the commit
}

// Arm makes reached be called once, when the next epoch comes to the step; the gateway stands still
// meanwhile. An error of it is the gateway's death there: the step has no effect.
func (g *Gateway) Arm(at Step, reached func() error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.arm = arm{at: at, reached: reached}
}

// at calls what is armed for a step.
func (g *Gateway) at(s Step) error {
	g.mu.Lock()
	if g.mu.dead {
		g.mu.Unlock()
		return vfstest.ErrPowerLost
	}

	f := g.mu.arm.reached
	if f == nil || g.mu.arm.at != s {
		g.mu.Unlock()
		return nil
	}

	g.mu.arm.reached = nil
	g.mu.Unlock()

	err := f()
	if err != nil {
		g.mu.Lock()
		g.mu.dead = true
		g.mu.Unlock()
		return vfstest.ErrPowerLost
	}

	return nil
}

// operation is the file system's hook.
func (g *Gateway) operation(op vfstest.Op) error {
	g.mu.Lock()
	put, answered := g.mu.arm.put, g.mu.arm.answered
	g.mu.Unlock()

	name := filepath.Base(op.Path)
	switch {
	case op.Name == "write" && strings.HasSuffix(name, ".seg"):
		return g.at(Seal)
	case op.Name == "write" && name == "checkpoint" && answered:
		return g.at(Acknowledge)
	case op.Name == "write" && name == "checkpoint" && put:
		return g.at(Intent)
	case op.Name == "sync" && name == "checkpoint" && answered:
		return g.at(Acknowledged)
	case op.Name == "write" && strings.HasSuffix(name, ".raw") && answered:
		return g.at(Destage)
	}

	return g.at("")
}

// tapped is the provider as the gateway reaches it.
type tapped struct {
	replicate.Provider
	gateway *Gateway
}

func (p *tapped) PutPack(ctx context.Context, group ident.GroupID, term uint64, k pack.Pack) error {
	if err := p.die(p.gateway.at(Package)); err != nil {
		return err
	}
	if err := p.Provider.PutPack(ctx, group, term, k); err != nil {
		return err
	}
	p.gateway.mu.Lock()
	p.gateway.mu.arm.put = true
	p.gateway.mu.Unlock()
	return p.die(p.gateway.at(PutPack))
}

func (p *tapped) Commit(ctx context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (uint64, error) {
	n, err := p.Provider.Commit(ctx, term, c, inline)
	if err != nil {
		return 0, err
	}
	p.gateway.mu.Lock()
	p.gateway.mu.arm.answered = true
	p.gateway.mu.Unlock()
	return n, p.die(p.gateway.at(Answered))
}

// die makes the gateway's death at a call that of its files.
func (p *tapped) die(err error) error {
	if err != nil {
		p.gateway.fs.PowerOff()
	}
	return err
}
