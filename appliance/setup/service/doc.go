// Package service describes Weir's systemd services, which the Debian package and the appliance
// image share: their roles, user, configuration files and data directories.
package service
