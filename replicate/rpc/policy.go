package rpc

// MaxPolicyEntries bounds the sum of the policies and the exempt volumes in a GatewayReport.
const MaxPolicyEntries = 2048
