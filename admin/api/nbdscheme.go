package api

// NBDScheme returns the URI scheme with which clients reach the NBD server: nbds if it requires
// TLS, and otherwise nbd.
func (a Addresses) NBDScheme() string {
	if a.NBDTLS == "require" {
		return "nbds"
	}
	return "nbd"
}
