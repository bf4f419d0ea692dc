// Package readahead keeps the line full while a daemon reads recovery points from the provider.
//
// A Window decides how much one transfer has in flight, from the rate at which its replies arrive
// and from the line's round trip. A restore and the download of a file know what they need next, and
// use a Window directly. An export or a host asks for one range at a time, and uses a Reader, which
// predicts the next ranges, fetches them within a Window, and caches them.
//
// All Windows and Readers of a daemon take their memory from one Pool. Sizes count the content
// before compression, except where they are called received.
package readahead
