// Package welcome serves the setup page of an unconfigured appliance. It uses TLS with a generated certificate, on the
// port that the admin page will use later. The appliance's console shows the page's URL, including its access token,
// and the certificate's fingerprint. The server stops when the appliance is configured.
//
//	GET  /                    shows the form; requires ?token=TOKEN
//	POST /                    submits the form
//	GET  /api/v1/appliance    returns state and disks as JSON; requires Authorization: Bearer TOKEN
//	POST /api/v1/appliance    configures the appliance; the body has the format of a seed's user-data
package welcome
