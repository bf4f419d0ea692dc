// Package render formats the API values that the commands of several packages print. A value that
// only one package prints is formatted there.
package render
