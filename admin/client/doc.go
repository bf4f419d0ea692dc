// Package client calls the REST API of a running Weir. The command line is built on it. Errors wrap
// the sentinels of admin/api, so errors.Is works on the errors that the daemon returns.
//
// Do, Follow, Start and Open make any call that package calls declares. The methods of Client are
// shorthands for them.
package client
