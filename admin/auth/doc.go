// Package auth authenticates the callers of the admin port and assigns their roles. It handles
// users with passwords, API tokens, the token of the local command line, browser sessions, and the
// delays after failed logins.
//
// # Roles
//
// A viewer reads state. An operator also changes volumes, recovery points, standby disks and
// groups, and reads their content. An admin also manages permissions and the cluster, and reads the
// audit log.
//
// # Stored data
//
// DATA/admin/users.json holds the users, with argon2id hashes of their passwords, and the SHA-256
// of each API token (a token has 130 random bits). The file is replaced as a whole, and is on
// stable storage before a change is acknowledged. Sessions are held in memory by the SHA-256 of
// their cookie, and end with the process. None of this data can be used directly as a credential.
//
// When a session, token or user ends, its open streams end too.
package auth
