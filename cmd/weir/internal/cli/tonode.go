package cli

// UseNode sends the further calls of a command to the provider node of this computer. It reports
// false, and changes nothing, if there is none beside a gateway, or the user has named the daemon.
func (r *Remote) UseNode() bool {
	services := r.several()
	if len(services) == 0 {
		return false
	}
	r.chosen = services[0]
	return true
}
