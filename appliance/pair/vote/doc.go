// Package vote decides which gateway of a pair may acknowledge writes. A Machine takes events and
// returns a Step for each. It does no I/O and reads no clock, so the tests can search all orders of
// events.
//
// Each machine of a pair durably keeps a Record, and sends it to its partner whenever it changes.
// The states change as follows.
//
//	Paired, n          the link is lost, and the witness grants n+1        Alone, n+1
//	Paired, n          the partner is Stale or Resyncing                   Alone, n+2
//	Paired, n          it yields, is refused, or sees a higher generation  Stale, n
//	Stale, n           the partner has yielded too, and has a lower rank   Alone, n+2
//	Stale, Resyncing   the partner is Alone at m, and serves               Resyncing, m
//	Alone, m           the resync is complete                              Paired, m+1
//	Resyncing, m       the primary has recorded m+1, on the same link      Paired, m+1
//	Alone, m           it is refused, or sees a higher generation          Diverged, m
//	Alone, m           it cannot start, and the partner has the same writes Stale, m
//	Stale, n           the partner has handed the role back at m           Alone, m+2
//	any complete copy  Force                                               Alone, n+3 or higher
//
// Two machines never both acknowledge writes. While they are Paired, an acknowledgement needs the
// partner's sync, and a machine that serves the mirror runs no gateway. To be Alone, a machine
// needs its partner's durable yield, or the witness's only grant for that generation. A machine
// that has yielded ignores a late grant, and its partner's n+2 outranks it. Every broken link ends
// the generation.
//
// A machine that gets the role is on probation until its groups and listeners are open. Meanwhile
// it answers no host and sends nothing to the provider, so the partner's copy stays complete. If
// both copies have defects, the one with fewer is served.
//
// Writes depend on no clock. Reads do: the primary reads under a Lease, and the secondary votes
// only after that has expired.
//
// The rules assume that records and the witness are durable. A machine that was rolled back, for
// example to a VM snapshot, is detected when it meets its partner, or when the witness has a higher
// generation. Otherwise it may serve old data.
package vote
