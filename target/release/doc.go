// Package release names the release of this source tree, and decides which other releases it works
// with.
//
// Daemons, agents and the command line send their Greeting with every call and every reply, and
// pass the peer's greeting to Check. A greeting also names the oldest release that its sender works
// with, so the older side refuses a call that it might misunderstand before it executes the call.
//
// Release 0.8.0 and its predecessors send no greeting. A caller without one is therefore admitted,
// as are users' own programs. The clients of the REST API and of the nodes find out once whether a
// daemon without a greeting is older than 0.8.0.
package release
