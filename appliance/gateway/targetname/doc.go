// Package targetname maps the names of volumes, points and clones to iSCSI target names and attach
// URIs, and back. Hosts store these names, so the mapping must not change.
package targetname
