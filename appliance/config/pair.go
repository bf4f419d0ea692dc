package config

// pairLogBudget is the default of LogBudget in a pair. A takeover reads the write logs, so their
// size bounds the hosts' pause.
const pairLogBudget Size = 1 << 30

// LogBudgetInPair returns the value of LogBudget that applies while the gateway is one of a pair.
func (c *Config) LogBudgetInPair() Size {
	if c.source.given("log_budget") || c.LogBudget != Default().LogBudget {
		return c.LogBudget
	}
	return max(pairLogBudget, 4*c.EpochBytes)
}
