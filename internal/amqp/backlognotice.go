package amqp

// BacklogNotice is a capability that a receiver may desire for its link. A router then sends a flow
// with the field available when messages are about to time out for lack of that link's credit.
const BacklogNotice = "fingerpost:backlog-notice"
