// Package seedservice offers carried disk images through the API. At a provider node they shorten
// first copies, and at a gateway they shorten restores and failbacks. Package appliance/seed does
// the work.
package seedservice
