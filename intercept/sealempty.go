package intercept

import "context"

// SealEmpty is like Seal without a name, but ends the current epoch even if nothing was written in
// it.
func (g *Group) SealEmpty(ctx context.Context) error { return g.sealer.sealEmpty(ctx) }
