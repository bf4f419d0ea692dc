// Package apierr converts the errors of the write path and of the provider cluster into the error
// kinds of the admin API, from which HTTP status codes and exit codes follow.
package apierr
