// Package welcome is the page of an appliance that nobody has set up yet. It is served over TLS at the port of the later admin
// page, with a certificate made for it; its address, with the token that opens it, and the certificate's fingerprint stand on the
// appliance's console. It ends when the appliance is set up.
//
//	GET  /                    the form; with ?token=TOKEN
//	POST /                    the form, filled in
//	GET  /api/v1/appliance    state and disks, as JSON; Authorization: Bearer TOKEN
//	POST /api/v1/appliance    sets the appliance up; the body is what a seed's user-data is
package welcome
