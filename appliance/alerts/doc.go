// Package alerts watches a running system and tells people what is wrong with it.
//
// Look turns what is known of the system (Facts) into observations: for each rule and subject a value and the limit that
// it is compared with. Engine.Step turns observations into alerts: one that stays above its limit for the rule's time
// begins to fire, and is over when it has been at or below the rule's clear value for ClearFor. Both are pure, so that each
// rule and each transition can be tested without waiting. Sender brings what changed to webhooks and mail servers, with
// bounded tries and a bounded queue; it never holds up the watching.
package alerts
