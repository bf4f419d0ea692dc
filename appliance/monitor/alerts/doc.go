// Package alerts monitors a running system and notifies people of its problems.
//
// Evaluate turns the system's state (Facts) into observations, each of which is a value for one
// rule and one subject. Engine.Step turns observations into alerts. An alert fires when its value
// has stayed above the rule's limit for Rule.For, and resolves when the value has been at or below
// Rule.Clear for ClearFor. Neither function does I/O or reads the clock, so every rule and
// transition can be tested without waiting. Sender delivers the changes to webhooks and mail
// servers, with bounded retries and a bounded queue. It never blocks the monitoring.
package alerts
