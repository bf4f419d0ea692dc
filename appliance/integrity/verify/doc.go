// Package verify waits until the provider and the standby disks have what hosts wrote, and compares
// their content with the gateway's.
package verify
