package wire

// Format codes (AMQP 1.0 part 1, 1.2 and 1.6).
const (
	fmtDescribed  = 0x00
	fmtNull       = 0x40
	fmtTrue       = 0x41
	fmtFalse      = 0x42
	fmtUint0      = 0x43
	fmtUlong0     = 0x44
	fmtList0      = 0x45
	fmtUbyte      = 0x50
	fmtByte       = 0x51
	fmtSmallUint  = 0x52
	fmtSmallUlong = 0x53
	fmtSmallInt   = 0x54
	fmtSmallLong  = 0x55
	fmtBool       = 0x56
	fmtUshort     = 0x60
	fmtShort      = 0x61
	fmtUint       = 0x70
	fmtInt        = 0x71
	fmtFloat      = 0x72
	fmtChar       = 0x73
	fmtDecimal32  = 0x74
	fmtUlong      = 0x80
	fmtLong       = 0x81
	fmtDouble     = 0x82
	fmtTimestamp  = 0x83
	fmtDecimal64  = 0x84
	fmtDecimal128 = 0x94
	fmtUUID       = 0x98
	fmtBin8       = 0xa0
	fmtStr8       = 0xa1
	fmtSym8       = 0xa3
	fmtBin32      = 0xb0
	fmtStr32      = 0xb1
	fmtSym32      = 0xb3
	fmtList8      = 0xc0
	fmtMap8       = 0xc1
	fmtList32     = 0xd0
	fmtMap32      = 0xd1
	fmtArray8     = 0xe0
	fmtArray32    = 0xf0
)

// These are the descriptor codes of performatives and of the composites inside them (AMQP 1.0 part
// 2, 2.7 and 2.8; part 3, 3.4 and 3.5; part 4, 4.5).
const (
	CodeOpen        = 0x10
	CodeBegin       = 0x11
	CodeAttach      = 0x12
	CodeFlow        = 0x13
	CodeTransfer    = 0x14
	CodeDisposition = 0x15
	CodeDetach      = 0x16
	CodeEnd         = 0x17
	CodeClose       = 0x18
	CodeError       = 0x1d

	CodeReceived = 0x23
	CodeAccepted = 0x24
	CodeRejected = 0x25
	CodeReleased = 0x26
	CodeModified = 0x27

	CodeSource                    = 0x28
	CodeTarget                    = 0x29
	CodeDeleteOnClose             = 0x2b
	CodeDeleteOnNoLinks           = 0x2c
	CodeDeleteOnNoMessages        = 0x2d
	CodeDeleteOnNoLinksOrMessages = 0x2e

	CodeCoordinator   = 0x30
	CodeDeclare       = 0x31
	CodeDischarge     = 0x32
	CodeDeclared      = 0x33
	CodeTransactional = 0x34
)

// Descriptor codes of SASL frames (AMQP 1.0 part 5, 5.3.3).
const (
	CodeSASLMechanisms = 0x40
	CodeSASLInit       = 0x41
	CodeSASLChallenge  = 0x42
	CodeSASLResponse   = 0x43
	CodeSASLOutcome    = 0x44
)

// Descriptor codes of message sections (AMQP 1.0 part 3, 3.2).
const (
	CodeHeader                = 0x70
	CodeDeliveryAnnotations   = 0x71
	CodeMessageAnnotations    = 0x72
	CodeProperties            = 0x73
	CodeApplicationProperties = 0x74
	CodeData                  = 0x75
	CodeSequence              = 0x76
	CodeValue                 = 0x77
	CodeFooter                = 0x78
)

// symbolicCodes has the numeric form of each symbolic descriptor (AMQP 1.0 part 1, 1.5).
var symbolicCodes = map[string]uint64{
	"amqp:open:list":                           CodeOpen,
	"amqp:begin:list":                          CodeBegin,
	"amqp:attach:list":                         CodeAttach,
	"amqp:flow:list":                           CodeFlow,
	"amqp:transfer:list":                       CodeTransfer,
	"amqp:disposition:list":                    CodeDisposition,
	"amqp:detach:list":                         CodeDetach,
	"amqp:end:list":                            CodeEnd,
	"amqp:close:list":                          CodeClose,
	"amqp:error:list":                          CodeError,
	"amqp:received:list":                       CodeReceived,
	"amqp:accepted:list":                       CodeAccepted,
	"amqp:rejected:list":                       CodeRejected,
	"amqp:released:list":                       CodeReleased,
	"amqp:modified:list":                       CodeModified,
	"amqp:source:list":                         CodeSource,
	"amqp:target:list":                         CodeTarget,
	"amqp:delete-on-close:list":                CodeDeleteOnClose,
	"amqp:delete-on-no-links:list":             CodeDeleteOnNoLinks,
	"amqp:delete-on-no-messages:list":          CodeDeleteOnNoMessages,
	"amqp:delete-on-no-links-or-messages:list": CodeDeleteOnNoLinksOrMessages,
	"amqp:coordinator:list":                    CodeCoordinator,
	"amqp:declare:list":                        CodeDeclare,
	"amqp:discharge:list":                      CodeDischarge,
	"amqp:declared:list":                       CodeDeclared,
	"amqp:transactional-state:list":            CodeTransactional,
	"amqp:sasl-mechanisms:list":                CodeSASLMechanisms,
	"amqp:sasl-init:list":                      CodeSASLInit,
	"amqp:sasl-challenge:list":                 CodeSASLChallenge,
	"amqp:sasl-response:list":                  CodeSASLResponse,
	"amqp:sasl-outcome:list":                   CodeSASLOutcome,
	"amqp:header:list":                         CodeHeader,
	"amqp:delivery-annotations:map":            CodeDeliveryAnnotations,
	"amqp:message-annotations:map":             CodeMessageAnnotations,
	"amqp:properties:list":                     CodeProperties,
	"amqp:application-properties:map":          CodeApplicationProperties,
	"amqp:data:binary":                         CodeData,
	"amqp:amqp-sequence:list":                  CodeSequence,
	"amqp:amqp-value:*":                        CodeValue,
	"amqp:footer:map":                          CodeFooter,
}

// Error conditions. They are untyped so that they serve as [Symbol] and as string.
const (
	// AMQP 1.0 part 2, 2.8.15.
	CondInternalError         = "amqp:internal-error"
	CondNotFound              = "amqp:not-found"
	CondUnauthorizedAccess    = "amqp:unauthorized-access"
	CondDecodeError           = "amqp:decode-error"
	CondResourceLimitExceeded = "amqp:resource-limit-exceeded"
	CondNotAllowed            = "amqp:not-allowed"
	CondInvalidField          = "amqp:invalid-field"
	CondNotImplemented        = "amqp:not-implemented"
	CondResourceLocked        = "amqp:resource-locked"
	CondPreconditionFailed    = "amqp:precondition-failed"
	CondResourceDeleted       = "amqp:resource-deleted"
	CondIllegalState          = "amqp:illegal-state"
	CondFrameSizeTooSmall     = "amqp:frame-size-too-small"

	// AMQP 1.0 part 2, 2.8.16.
	CondConnectionForced   = "amqp:connection:forced"
	CondFramingError       = "amqp:connection:framing-error"
	CondConnectionRedirect = "amqp:connection:redirect"

	// AMQP 1.0 part 2, 2.8.17.
	CondWindowViolation  = "amqp:session:window-violation"
	CondHandleInUse      = "amqp:session:handle-in-use"
	CondUnattachedHandle = "amqp:session:unattached-handle"

	// AMQP 1.0 part 2, 2.8.18.
	CondDetachForced          = "amqp:link:detach-forced"
	CondTransferLimitExceeded = "amqp:link:transfer-limit-exceeded"
	CondMessageSizeExceeded   = "amqp:link:message-size-exceeded"
	CondLinkRedirect          = "amqp:link:redirect"
	CondStolen                = "amqp:link:stolen"

	// AMQP 1.0 part 4, 4.5.8.
	CondTxnUnknownID = "amqp:transaction:unknown-id"
	CondTxnRollback  = "amqp:transaction:rollback"
	CondTxnTimeout   = "amqp:transaction:timeout"
)

// Symbols of termini (AMQP 1.0 part 3, 3.5.6).
const (
	ExpireLinkDetach = "link-detach"
	ExpireSessionEnd = "session-end" // the default
	ExpireNever      = "never"
)

// Settle modes (AMQP 1.0 part 2, 2.8.2 and 2.8.3).
const (
	SenderUnsettled = 0
	SenderSettled   = 1
	SenderMixed     = 2 // the default

	ReceiverFirst  = 0 // the default
	ReceiverSecond = 1
)

// Codes of a sasl-outcome (AMQP 1.0 part 5, 5.3.3.6).
const (
	SASLOK   = 0
	SASLAuth = 1
)

// The protocol headers of AMQP 1.0, for plain AMQP and for SASL (part 5, 5.3).
const (
	ProtoAMQP = "AMQP\x00\x01\x00\x00"
	ProtoSASL = "AMQP\x03\x01\x00\x00"
)
