// Package login serves the pages /setup, where the first user is created with the setup token,
// /login and /logout. They work without JavaScript. They set and clear the session cookie, which
// admin/auth verifies.
//
// The cookie's name ends with the port, because browsers share cookies among all ports of a host.
package login
