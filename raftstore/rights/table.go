package rights

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// The roles of certificates.
const (
	Node     = "node"
	Gateway  = "gateway"
	Operator = "operator"
)

// Roles is the set of roles that may use a protocol or call a method.
type Roles []string

var (
	nodes     = Roles{Node}
	operators = Roles{Node, Operator}
	everybody = Roles{Node, Operator, Gateway}
)

// ALPN names of the port's protocols.
const (
	ProtocolRPC  = "h2"
	ProtocolRaft = "weir-raft/1"
)

// Protocol is the access rule for a protocol.
type Protocol struct {
	Who   Roles
	Token bool // open to anybody: a token replaces the certificate
}

// Protocols holds the access rule for every protocol of the port.
var Protocols = map[string]Protocol{
	ProtocolRPC:          {Who: everybody}, // each call is then checked against Methods
	ProtocolRaft:         {Who: nodes},
	enroll.RenewProtocol: {Who: everybody},
	enroll.Protocol:      {Token: true},
}

// Audit selects when a call is written to the audit log. A denied call is always logged.
type Audit int

const (
	Never       Audit = iota // the call only reads, or carries data within a session
	AtLeader                 // logged by the leader, which executes the call
	AtAnyNode                // logged by the node that receives and executes the call
	WhenChanged              // the call is repeated often, and is logged if its reply reports a change
)

// Method is the access rule for a gRPC method.
type Method struct {
	Who          Roles
	gatewayCheck check // additional check for gateways
	Audit        Audit
}

// Methods holds the access rule for every gRPC method of the port, keyed by service and name.
// Replies that cover several groups are also filtered by FilterReply.
var Methods = map[string]Method{
	"Provider/OpenSession": {everybody, mayOpen, AtLeader},
	"Provider/HavePacks":   {everybody, inSession, Never},
	"Provider/Commit":      {everybody, inSession, Never},
	"Bulk/PutPack":         {everybody, inSession, Never},
	"Lending/Find":         {everybody, inSession, Never},
	"Lending/PutBorrowed":  {everybody, inSession, Never},
	"Witness/Vote":         {everybody, votesForItself, WhenChanged},
	"Points/Mend":          {everybody, owns(theGroup), AtAnyNode},

	"Provider/AdmitConversion": {everybody, inSession, Never},

	"Signatures/SignBlocks": {everybody, hasOwned(thePoint), Never},
	"Queries/ReadAnswer":    {everybody, hasOwned(allPoints), WhenChanged},

	"Provider/ChangeMachine": {everybody, mayChangeMachine, WhenChanged},
	"Provider/ChangeHost":    {everybody, mayChangeHost, WhenChanged},

	"Provider/Points":       {everybody, mayPreview(theGroupIfAny), Never},
	"Provider/ReadPoint":    {everybody, hasOwned(thePoint), Never},
	"Provider/PointExtents": {everybody, mayPreview(thePoint), Never},
	"Provider/Leaves":       {everybody, hasOwned(thePoint), Never},
	"Provider/WaitPoint":    {everybody, hasOwned(thePoint), Never},
	"Provider/ExplainPoint": {everybody, hasOwned(bothPoints), Never},
	"Blocks/SumBlocks":      {everybody, hasOwned(thePoint), Never},
	"Blocks/CompareBlocks":  {everybody, hasOwned(thePoint), Never},
	"Blocks/ReadBlocks":     {everybody, hasOwned(thePoint), Never},
	"Blocks/ChangedBlocks":  {everybody, hasOwned(thePoint), Never},
	"Points/Together":       {everybody, hasOwned(thePoint), Never},
	"Provider/NamePoint":    {everybody, owns(thePoint), AtLeader},
	"Provider/DeletePoints": {everybody, owns(allPoints), AtLeader},

	"Provider/DeleteGroup":  {everybody, owns(theGroup), AtLeader},
	"Provider/SetRetention": {everybody, owns(theGroup), AtLeader},
	"Points/SetRule":        {everybody, owns(theGroup), AtLeader},
	"Points/SetQuota":       {everybody, owns(theGroup), AtLeader},
	"Points/Rule":           {everybody, hasOwned(theGroup), Never},
	"Points/SetMachine":     {everybody, owns(theGroup), AtLeader},
	"Points/Machine":        {everybody, mayPreview(theGroup), Never},

	"Journal/FindInJournal":   {everybody, mayPreview(theGroup), Never},
	"Journal/JournalActivity": {everybody, mayPreview(theGroup), Never},
	"Journal/AssemblePoint":   {everybody, mayPreview(theGroup), WhenChanged},
	"Journal/EndSearch":       {everybody, mayPreview(theGroup), WhenChanged},
	"Journal/TrimJournal":     {everybody, owns(theGroup), WhenChanged},

	"Points/AddPin":    {everybody, hasOwned(thePin), AtLeader},
	"Points/RemovePin": {everybody, mayUnpin, AtLeader},
	"Points/Pins":      {everybody, noObject, Never},

	"Provider/AddDisk":    {everybody, mayAddDisk, AtLeader},
	"Provider/RemoveDisk": {everybody, owns(theDisk), AtLeader},
	"Provider/VerifyDisk": {everybody, owns(theDisk), Never},
	"Points/MoveDisks":    {everybody, owns(bothGroups), AtLeader},
	"Points/RepairDisk":   {everybody, owns(theDisk), AtAnyNode},
	"Provider/Disks":      {everybody, hasOwned(theGroupIfAny), Never},

	"Clones/ServeClone":  {everybody, owns(pointAndClone), AtAnyNode},
	"Clones/SetAccess":   {everybody, owns(theGroup), WhenChanged},
	"Clones/FindClone":   {everybody, hasOwned(theClone), Never},
	"Clones/FillClone":   {everybody, hasOwned(theClone), AtAnyNode},
	"Clones/DeleteClone": {everybody, hasOwned(theClone), AtAnyNode},

	"Clones/GroupSettings": {everybody, owns(theGroup), AtAnyNode},

	"Plans/MovePlan":    {everybody, namesItself, AtAnyNode},
	"Plans/ChangePlans": {nodes, nil, Never}, // the node's admin API writes the audit log

	"Plans/ExchangeFailbacks": {everybody, namesItself, Never},

	"Provider/Status":   {everybody, noObject, Never},
	"Cluster/Lead":      {everybody, noObject, Never},
	"Cluster/Placement": {everybody, noObject, Never},
	"Cluster/Transfer":  {everybody, noObject, AtLeader},
	"Cluster/Autopilot": {everybody, readsOnly, AtLeader},
	"Points/Scrub":      {everybody, noObject, AtAnyNode},
	"Points/Scrubbed":   {everybody, noObject, Never},

	"Cluster/AddToken":    {operators, nil, AtLeader},
	"Cluster/RemoveToken": {operators, nil, AtLeader},
	"Cluster/Tokens":      {operators, nil, Never},
	"Cluster/Replace":     {operators, nil, AtLeader},
	"Provider/Remove":     {operators, nil, AtLeader},
	"Points/SetLock":      {operators, nil, AtLeader},
	"Rights/Revoke":       {operators, nil, AtLeader},
	"Rights/Grant":        {operators, nil, AtLeader},
	"Rights/Keys":         {operators, nil, Never},

	"Points/SetMinimumRetention": {nodes, nil, AtLeader},
	"Points/SetDefaults":         {nodes, nil, AtLeader},

	"Lending/FindInSeeds": {nodes, nil, Never},
	"Lending/ReadSeed":    {nodes, nil, Never},

	"Provider/Join":  {nodes, nil, AtLeader}, // a node that is not yet a member may call this and Lead
	"Bulk/FetchPack": {nodes, nil, Never},
	"Peer/Has":       {nodes, nil, Never},
	"Peer/Report":    {nodes, nil, Never},
	"Peer/Here":      {nodes, nil, Never},
	"Peer/Share":     {nodes, nil, Never},
	"Peer/Enroll":    {nodes, nil, Never}, // the node that the new machine contacted writes the audit log
	"Peer/Sign":      {nodes, nil, Never},
}

// Of returns the rule for a method, given its full gRPC name. The rule for an unknown method denies
// everybody.
func Of(fullMethod string) Method { return Methods[strings.TrimPrefix(fullMethod, "/weir.v1.")] }

// Allow returns rpc.ErrDenied unless the caller has one of the roles.
func (r Roles) Allow(who meta.Subject) error {
	switch {
	case slices.Contains(r, who.Role):
		return nil
	case len(r) == 0:
		return fmt.Errorf("%w: no permission is defined for this call", rpc.ErrDenied)
	case slices.Equal(r, nodes):
		return fmt.Errorf("%w: this is for nodes, the caller is %s %s", rpc.ErrDenied, who.Role, who.Name)
	}
	return fmt.Errorf("%w: this is for operators and nodes, the caller is %s %s; run it at a provider", rpc.ErrDenied, who.Role, who.Name)
}

// AuditOf returns m.Audit, or Never for a request that changes nothing, such as a dry run.
func (m Method) AuditOf(request any) Audit {
	if r, ok := request.(*rpc.AutopilotRequest); ok && r.GetSet() == nil {
		return Never
	}
	if r, ok := request.(interface{ GetCheck() bool }); ok && r.GetCheck() {
		return Never
	}
	if r, ok := request.(interface{ GetDryRun() bool }); ok && r.GetDryRun() {
		return Never
	}
	return m.Audit
}
