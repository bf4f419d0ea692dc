// Package client calls the REST API of a running Weir. The command line is built on it. Errors wrap the sentinels of
// admin/api, so that errors.Is sees through the wire.
//
// Do, Follow, Start and Open make any call that package calls declares. The methods of Client are short forms of them.
package client
