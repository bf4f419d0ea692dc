// Package release names the release of this source tree, and decides which other releases it works
// with.
//
// Daemons, agents and the command line send their Greeting with every call and every reply, and
// pass the peer's greeting to Check. A greeting also names the oldest release that its sender works
// with, so the older side refuses a call that it might misunderstand before it executes the call.
//
// A peer that sends no greeting is too old. Only the REST API admits a caller without one, unless it
// is an agent, because users write their own programs for it.
package release
