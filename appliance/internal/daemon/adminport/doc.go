// Package adminport opens the port of the admin API and the web pages, and writes the run files
// through which commands find it. It knows the other components only as an admin.Backend.
package adminport
