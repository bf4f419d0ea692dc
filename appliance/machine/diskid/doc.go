// Package diskid gives each disk of a libvirt domain an ID that is independent of its name and of
// its storage.
//
// The IDs are stored in the domain's metadata, so they follow a migration. Each recovery point has
// them too, and a domain that is defined from a point inherits them. docs/dev/formats/vm.md
// specifies the record.
package diskid
