package virt

import (
	"encoding/hex"
	"fmt"
	"uuid"

	"github.com/digitalocean/go-libvirt"
)

// ParseUUID parses the UUID of a domain, which is written as 32 hexadecimal digits.
func ParseUUID(text string) (libvirt.UUID, error) {
	id, err := hex.DecodeString(text)
	if err != nil || len(id) != libvirt.UUIDBuflen {
		return libvirt.UUID{}, fmt.Errorf("%.64q is not the UUID of a domain", text)
	}
	return libvirt.UUID(id), nil
}

// FormatUUID returns a UUID with hyphens, as libvirt writes it.
func FormatUUID(id libvirt.UUID) string { return uuid.UUID(id).String() }

// VolumePath returns the path of a volume in a storage pool, which must be active.
func VolumePath(l *libvirt.Libvirt, poolName, volumeName string) (string, error) {
	pool, err := l.StoragePoolLookupByName(poolName)
	if err != nil {
		return "", err
	}
	volume, err := l.StorageVolLookupByName(pool, volumeName)
	if err != nil {
		return "", err
	}
	return l.StorageVolGetPath(volume)
}
