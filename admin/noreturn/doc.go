// Package noreturn lets an operation outlive its caller once it has passed its point of no return.
//
// The admin server runs every call that changes something under a context from Bind. That context
// ends when the client disconnects or cancels the job, so the operation rolls back. Just before its
// first irreversible step, the operation calls Pass. From then on, the context ends only with the
// daemon. Timeouts and cancellations that the operation derives from the context work as before.
//
// The functions do nothing with a context that does not come from Bind, such as that of a daemon's
// own worker.
package noreturn
