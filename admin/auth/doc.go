// Package auth says who calls the admin port and what they may do: users with passwords, API tokens, the token of the
// local command line, sessions of browsers, roles, and the back-off of those who guess.
//
// # Roles
//
// viewer reads; operator changes volumes, points, disks, groups, and reads content; admin also decides who may do what,
// about the cluster, and reads the audit log. Each role may do what the ones before it may.
//
// # What is kept
//
// DATA/admin/users.json has users with argon2id hashes of their passwords and API tokens as SHA-256 (they are random,
// 130 bits); it is replaced as a whole and is on stable storage before a change is answered. Sessions are kept in memory
// as SHA-256 of their cookie, and end with the process. Nothing here has a secret that could be used as it is.
//
// A session, a token or a user that ends also ends the streams that it has open.
package auth
