// Package welcome serves the set-up page of an appliance, on the port and with the certificate that
// its console has afterwards. Every request needs the code that the appliance's screen shows.
//
//	GET  /?token=CODE              shows the form
//	POST /                         submits the form
//	GET  /continue?ticket=TICKET   completes a submitted form at the appliance's new address
//	GET  /api/v1/appliance         returns the disks and network cards; the calls need Authorization: Bearer CODE
//	POST /api/v1/appliance/setup   does the same as the form, and returns API tokens
//	POST /api/v1/appliance         takes boot settings as user-data, and responds before the roles start
//
// A role needs the port before the result is known. The server therefore closes its listener during
// a set-up, responds on the connection that is still open, and listens again if the set-up has
// failed.
package welcome
