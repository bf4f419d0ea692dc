// Package remote implements protect.Target with the REST API, for a protector that does not run in
// its gateway's process.
package remote
