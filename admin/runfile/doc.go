// Package runfile lets a command find a daemon of the same user without flags. The daemon writes
// its addresses and token into its data directory, and a pointer from its admin address to that
// directory into the user's cache directory.
//
//	DATA/run/addresses.json        api.Addresses, mode 0600
//	DATA/run/token                 bearer token, mode 0600, new at every start
//	DATA/run/admin.crt             certificate of the admin port, when it speaks TLS
//	CACHE/weir/run/HOST_PORT.json  {"data": DATA}, mode 0600; CACHE is os.UserCacheDir
//
// The token is read only from directories that the same user owns. It is generated again at every
// start, so another process that listens on the address after the daemon has stopped receives a
// token that is no longer valid.
package runfile
