/** contracts/IThings.sol */
export declare const thingsAbi: readonly [{
    readonly inputs: readonly [{
        readonly name: "first";
        readonly type: "bytes32";
    }, {
        readonly name: "second";
        readonly type: "bytes32";
    }];
    readonly name: "AmbiguousId";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "until";
        readonly type: "uint64";
    }];
    readonly name: "Bound";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "CallerIsNotAccount";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "CallerIsNotContract";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "DuplicateGateway";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fleet";
        readonly type: "bytes32";
    }];
    readonly name: "EnrollmentDenied";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "IdInUse";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "InheritedFromFleet";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InternalError";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidBatch";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidBindingGrant";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidDescription";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidInstance";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidProof";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidReport";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidRequest";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidTrigger";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "IsFleet";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "first";
        readonly type: "uint256";
    }, {
        readonly name: "second";
        readonly type: "uint256";
    }];
    readonly name: "LengthMismatch";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "LimitExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "MalformedArguments";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "MissingSelector";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NoValue";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "caller";
        readonly type: "address";
    }];
    readonly name: "NotAuthorized";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "consumer";
        readonly type: "address";
    }];
    readonly name: "NotBound";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "NotExposure";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "NotFleet";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NotPayable";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "mappingId";
        readonly type: "bytes32";
    }];
    readonly name: "PayloadRejected";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "QuorumRequired";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "sequence";
        readonly type: "uint64";
    }];
    readonly name: "Replayed";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "own";
        readonly type: "uint256";
    }, {
        readonly name: "taken";
        readonly type: "uint256";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "ShareExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "gateways";
        readonly type: "uint256";
    }];
    readonly name: "TooFewGateways";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "TransferFailed";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "to";
        readonly type: "address";
    }];
    readonly name: "TransferPending";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "TriggerEnded";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "TriggerNotSuspended";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "needed";
        readonly type: "uint256";
    }];
    readonly name: "Underfunded";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "UnknownFunction";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "owner";
        readonly type: "address";
    }];
    readonly name: "UnknownId";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "offer";
        readonly type: "uint32";
    }];
    readonly name: "UnknownOffer";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly name: "UnknownRequest";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "UnknownThing";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "UnknownTrigger";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInDelegateCall";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInStaticCall";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "status";
        readonly type: "uint8";
    }];
    readonly name: "WrongStatus";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "WrongStream";
    readonly type: "error";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: false;
        readonly name: "output";
        readonly type: "bytes";
    }];
    readonly name: "ActionFailed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly indexed: true;
        readonly name: "gateway";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "value";
        readonly type: "uint128";
    }];
    readonly name: "AllowanceSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "gateway";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "position";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "head";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "accepted";
        readonly type: "uint256";
    }];
    readonly name: "BatchIngested";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "gateway";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "batchHash";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "parent";
        readonly type: "bytes32";
    }];
    readonly name: "BatchStale";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "consumer";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "expiry";
        readonly type: "uint64";
    }];
    readonly name: "BindingGranted";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "consumer";
        readonly type: "address";
    }];
    readonly name: "BindingReleased";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "requestId";
        readonly type: "uint256";
    }, {
        readonly indexed: false;
        readonly name: "output";
        readonly type: "bytes";
    }];
    readonly name: "CallbackFailed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "fleet";
        readonly type: "bytes32";
    }];
    readonly name: "Enrolled";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "fleet";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "quota";
        readonly type: "uint32";
    }, {
        readonly indexed: false;
        readonly name: "prefix";
        readonly type: "string";
    }];
    readonly name: "EnrollmentQuotaSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "account";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "value";
        readonly type: "uint256";
    }];
    readonly name: "Funded";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly indexed: true;
        readonly name: "gateway";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "gas";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "value";
        readonly type: "uint256";
    }];
    readonly name: "GatewayRefunded";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "gateways";
        readonly type: "address[]";
    }];
    readonly name: "GatewaysAssigned";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "consumer";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "operations";
        readonly type: "uint8";
    }, {
        readonly indexed: false;
        readonly name: "expiry";
        readonly type: "uint64";
    }];
    readonly name: "Granted";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "keyType";
        readonly type: "uint8";
    }, {
        readonly indexed: false;
        readonly name: "key";
        readonly type: "bytes";
    }];
    readonly name: "KeyRotated";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "payloadHash";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "trustLevel";
        readonly type: "uint8";
    }, {
        readonly indexed: false;
        readonly name: "possibleDuplicate";
        readonly type: "bool";
    }];
    readonly name: "MessageAttested";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "sequence";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "index";
        readonly type: "uint16";
    }, {
        readonly indexed: false;
        readonly name: "code";
        readonly type: "uint16";
    }, {
        readonly indexed: false;
        readonly name: "reason";
        readonly type: "bytes";
    }];
    readonly name: "MessageRejected";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: false;
        readonly name: "messages";
        readonly type: "uint64";
    }];
    readonly name: "MessagesSkipped";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "minimum";
        readonly type: "uint8";
    }];
    readonly name: "MinTrustLevelSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "offline";
        readonly type: "bool";
    }];
    readonly name: "PresenceChanged";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "sequence";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "payloadHash";
        readonly type: "bytes32";
    }];
    readonly name: "Published";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "requestId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "requester";
        readonly type: "address";
    }];
    readonly name: "Requested";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "requestId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "status";
        readonly type: "uint8";
    }, {
        readonly indexed: false;
        readonly name: "code";
        readonly type: "uint16";
    }, {
        readonly indexed: false;
        readonly name: "resultHash";
        readonly type: "bytes32";
    }];
    readonly name: "StatusChanged";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "id";
        readonly type: "string";
    }, {
        readonly indexed: false;
        readonly name: "generation";
        readonly type: "uint64";
    }];
    readonly name: "ThingRegistered";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "ThingRetired";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "generation";
        readonly type: "uint64";
    }];
    readonly name: "ThingTransferred";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "descriptionHash";
        readonly type: "bytes32";
    }];
    readonly name: "ThingUpdated";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "to";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "offer";
        readonly type: "uint32";
    }];
    readonly name: "TransferOffered";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "owner";
        readonly type: "address";
    }];
    readonly name: "TriggerCreated";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "TriggerDeleted";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "TriggerResumed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: false;
        readonly name: "reason";
        readonly type: "uint8";
    }];
    readonly name: "TriggerSuspended";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly components: readonly [{
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "number";
            readonly type: "uint64";
        }, {
            readonly name: "dropped";
            readonly type: "uint64";
        }, {
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "subject";
            readonly type: "bytes32";
        }, {
            readonly name: "value";
            readonly type: "int256";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "timeMs";
            readonly type: "uint64";
        }, {
            readonly name: "late";
            readonly type: "bool";
        }];
        readonly indexed: false;
        readonly name: "firing";
        readonly type: "tuple";
    }, {
        readonly indexed: false;
        readonly name: "succeeded";
        readonly type: "bool";
    }];
    readonly name: "Triggered";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: false;
        readonly name: "gas";
        readonly type: "uint256";
    }];
    readonly name: "TriggersEvaluated";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "account";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "to";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "value";
        readonly type: "uint256";
    }];
    readonly name: "Withdrawn";
    readonly type: "event";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "offer";
        readonly type: "uint32";
    }, {
        readonly name: "description";
        readonly type: "bytes";
    }];
    readonly name: "acceptTransfer";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly name: "gateway";
        readonly type: "address";
    }];
    readonly name: "allowanceOf";
    readonly outputs: readonly [{
        readonly name: "remaining";
        readonly type: "uint128";
    }, {
        readonly name: "available";
        readonly type: "uint128";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "things";
        readonly type: "bytes32[]";
    }, {
        readonly name: "sequences";
        readonly type: "uint64[]";
    }];
    readonly name: "arePublished";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "bool[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "gateways";
        readonly type: "address[]";
    }];
    readonly name: "assignGateways";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "balanceOf";
    readonly outputs: readonly [{
        readonly name: "free";
        readonly type: "uint256";
    }, {
        readonly name: "reserved";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "consumer";
        readonly type: "address";
    }];
    readonly name: "boundUntil";
    readonly outputs: readonly [{
        readonly name: "expiry";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly name: "cancel";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly name: "challengeOf";
    readonly outputs: readonly [{
        readonly name: "challenge";
        readonly type: "bytes32";
    }, {
        readonly name: "requestHash";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly components: readonly [{
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "otherThing";
            readonly type: "bytes32";
        }, {
            readonly name: "subject";
            readonly type: "bytes32";
        }, {
            readonly name: "model";
            readonly type: "bytes32";
        }, {
            readonly name: "property";
            readonly type: "bytes32";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "minTrustLevel";
            readonly type: "uint8";
        }, {
            readonly name: "startTime";
            readonly type: "uint64";
        }, {
            readonly name: "endTime";
            readonly type: "uint64";
        }, {
            readonly name: "comparison";
            readonly type: "uint8";
        }, {
            readonly name: "threshold";
            readonly type: "int256";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "hysteresis";
            readonly type: "uint256";
        }, {
            readonly name: "minReadings";
            readonly type: "uint32";
        }, {
            readonly name: "duration";
            readonly type: "uint64";
        }, {
            readonly name: "interval";
            readonly type: "uint64";
        }, {
            readonly name: "radiusMeters";
            readonly type: "uint32";
        }, {
            readonly name: "area";
            readonly type: "int256[]";
        }, {
            readonly name: "maxFirings";
            readonly type: "uint32";
        }, {
            readonly name: "maxPending";
            readonly type: "uint32";
        }, {
            readonly name: "action";
            readonly type: "bytes4";
        }, {
            readonly name: "actionGas";
            readonly type: "uint32";
        }, {
            readonly name: "maxFeePerGas";
            readonly type: "uint128";
        }];
        readonly name: "trigger";
        readonly type: "tuple";
    }];
    readonly name: "createTrigger";
    readonly outputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly stateMutability: "payable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "deleteTrigger";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "fleet";
        readonly type: "bytes32";
    }, {
        readonly name: "instances";
        readonly type: "string[][]";
    }];
    readonly name: "enroll";
    readonly outputs: readonly [{
        readonly name: "things";
        readonly type: "bytes32[]";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "fleet";
        readonly type: "bytes32";
    }];
    readonly name: "enrollmentQuotaOf";
    readonly outputs: readonly [{
        readonly name: "quota";
        readonly type: "uint32";
    }, {
        readonly name: "prefix";
        readonly type: "string";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "subject";
        readonly type: "bytes32";
    }, {
        readonly name: "fromTime";
        readonly type: "uint64";
    }, {
        readonly name: "toTime";
        readonly type: "uint64";
    }];
    readonly name: "exposureOf";
    readonly outputs: readonly [{
        readonly name: "exposedSeconds";
        readonly type: "uint64";
    }, {
        readonly name: "coveredSeconds";
        readonly type: "uint64";
    }, {
        readonly name: "totalSeconds";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "fund";
    readonly outputs: readonly [];
    readonly stateMutability: "payable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "gatewaysOf";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "address[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "consumer";
        readonly type: "address";
    }, {
        readonly name: "operations";
        readonly type: "uint8";
    }, {
        readonly name: "expiry";
        readonly type: "uint64";
    }];
    readonly name: "grant";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "consumer";
        readonly type: "address";
    }, {
        readonly name: "operations";
        readonly type: "uint8";
    }, {
        readonly name: "expiry";
        readonly type: "uint64";
    }];
    readonly name: "grantBinding";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "consumer";
        readonly type: "address";
    }];
    readonly name: "grantOf";
    readonly outputs: readonly [{
        readonly name: "operations";
        readonly type: "uint8";
    }, {
        readonly name: "expiry";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "batch";
        readonly type: "bytes";
    }, {
        readonly name: "confirmations";
        readonly type: "bytes";
    }];
    readonly name: "ingest";
    readonly outputs: readonly [{
        readonly name: "accepted";
        readonly type: "uint256";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "things";
        readonly type: "bytes32[]";
    }];
    readonly name: "instancesOf";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "fleet";
            readonly type: "bytes32";
        }, {
            readonly name: "values";
            readonly type: "string[]";
        }];
        readonly name: "";
        readonly type: "tuple[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "isOffline";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "bool";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "sequence";
        readonly type: "uint64";
    }];
    readonly name: "isPublished";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "bool";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "minTrustLevelOf";
    readonly outputs: readonly [{
        readonly name: "minimum";
        readonly type: "uint8";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "to";
        readonly type: "address";
    }];
    readonly name: "offerTransfer";
    readonly outputs: readonly [{
        readonly name: "offer";
        readonly type: "uint32";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "cursor";
        readonly type: "uint256";
    }, {
        readonly name: "limit";
        readonly type: "uint256";
    }];
    readonly name: "pending";
    readonly outputs: readonly [{
        readonly name: "requestIds";
        readonly type: "uint256[]";
    }, {
        readonly name: "next";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly components: readonly [{
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "sequence";
            readonly type: "uint64";
        }, {
            readonly name: "observedAtMs";
            readonly type: "uint64";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "payload";
            readonly type: "bytes";
        }, {
            readonly name: "signature";
            readonly type: "bytes";
        }];
        readonly name: "message";
        readonly type: "tuple";
    }];
    readonly name: "publish";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly components: readonly [{
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "sequence";
            readonly type: "uint64";
        }, {
            readonly name: "observedAtMs";
            readonly type: "uint64";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "payload";
            readonly type: "bytes";
        }, {
            readonly name: "signature";
            readonly type: "bytes";
        }];
        readonly name: "messages";
        readonly type: "tuple[]";
    }];
    readonly name: "publishBatch";
    readonly outputs: readonly [{
        readonly name: "codes";
        readonly type: "uint16[]";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }, {
        readonly name: "signature";
        readonly type: "bytes";
    }];
    readonly name: "queue";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly components: readonly [{
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "operation";
            readonly type: "uint8";
        }, {
            readonly name: "affordance";
            readonly type: "string";
        }, {
            readonly name: "input";
            readonly type: "bytes";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "aggregation";
            readonly type: "uint8";
        }, {
            readonly name: "minGateways";
            readonly type: "uint8";
        }, {
            readonly name: "deadline";
            readonly type: "uint64";
        }, {
            readonly name: "maxAttempts";
            readonly type: "uint8";
        }, {
            readonly name: "maxResultBytes";
            readonly type: "uint32";
        }, {
            readonly name: "onResult";
            readonly type: "bytes4";
        }, {
            readonly name: "onFailure";
            readonly type: "bytes4";
        }, {
            readonly name: "callbackGas";
            readonly type: "uint32";
        }, {
            readonly name: "maxFeePerGas";
            readonly type: "uint128";
        }];
        readonly name: "request_";
        readonly type: "tuple";
    }];
    readonly name: "quote";
    readonly outputs: readonly [{
        readonly name: "value";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "id";
        readonly type: "string";
    }, {
        readonly name: "keyType";
        readonly type: "uint8";
    }, {
        readonly name: "key";
        readonly type: "bytes";
    }, {
        readonly name: "description";
        readonly type: "bytes";
    }, {
        readonly name: "possession";
        readonly type: "bytes";
    }];
    readonly name: "register";
    readonly outputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "id";
        readonly type: "string";
    }, {
        readonly name: "model";
        readonly type: "bytes";
    }];
    readonly name: "registerFleet";
    readonly outputs: readonly [{
        readonly name: "fleet";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "consumer";
        readonly type: "address";
    }];
    readonly name: "releaseBinding";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }, {
        readonly name: "code";
        readonly type: "uint16";
    }, {
        readonly name: "result";
        readonly type: "bytes";
    }, {
        readonly name: "proof";
        readonly type: "bytes";
    }];
    readonly name: "report";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly components: readonly [{
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "operation";
            readonly type: "uint8";
        }, {
            readonly name: "affordance";
            readonly type: "string";
        }, {
            readonly name: "input";
            readonly type: "bytes";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "aggregation";
            readonly type: "uint8";
        }, {
            readonly name: "minGateways";
            readonly type: "uint8";
        }, {
            readonly name: "deadline";
            readonly type: "uint64";
        }, {
            readonly name: "maxAttempts";
            readonly type: "uint8";
        }, {
            readonly name: "maxResultBytes";
            readonly type: "uint32";
        }, {
            readonly name: "onResult";
            readonly type: "bytes4";
        }, {
            readonly name: "onFailure";
            readonly type: "bytes4";
        }, {
            readonly name: "callbackGas";
            readonly type: "uint32";
        }, {
            readonly name: "maxFeePerGas";
            readonly type: "uint128";
        }];
        readonly name: "request_";
        readonly type: "tuple";
    }];
    readonly name: "request";
    readonly outputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly stateMutability: "payable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly name: "requestOf";
    readonly outputs: readonly [{
        readonly name: "requester";
        readonly type: "address";
    }, {
        readonly components: readonly [{
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "operation";
            readonly type: "uint8";
        }, {
            readonly name: "affordance";
            readonly type: "string";
        }, {
            readonly name: "input";
            readonly type: "bytes";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "aggregation";
            readonly type: "uint8";
        }, {
            readonly name: "minGateways";
            readonly type: "uint8";
        }, {
            readonly name: "deadline";
            readonly type: "uint64";
        }, {
            readonly name: "maxAttempts";
            readonly type: "uint8";
        }, {
            readonly name: "maxResultBytes";
            readonly type: "uint32";
        }, {
            readonly name: "onResult";
            readonly type: "bytes4";
        }, {
            readonly name: "onFailure";
            readonly type: "bytes4";
        }, {
            readonly name: "callbackGas";
            readonly type: "uint32";
        }, {
            readonly name: "maxFeePerGas";
            readonly type: "uint128";
        }];
        readonly name: "request_";
        readonly type: "tuple";
    }, {
        readonly name: "created";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly name: "id";
        readonly type: "string";
    }];
    readonly name: "resolve";
    readonly outputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly name: "resultOf";
    readonly outputs: readonly [{
        readonly name: "result";
        readonly type: "bytes";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "resumeTrigger";
    readonly outputs: readonly [];
    readonly stateMutability: "payable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "retire";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly name: "retryCallback";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }, {
        readonly name: "callbackGas";
        readonly type: "uint32";
    }];
    readonly name: "retryCallbackWithGas";
    readonly outputs: readonly [];
    readonly stateMutability: "payable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "keyType";
        readonly type: "uint8";
    }, {
        readonly name: "key";
        readonly type: "bytes";
    }];
    readonly name: "rotateKey";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "gateway";
        readonly type: "address";
    }, {
        readonly name: "value";
        readonly type: "uint128";
    }];
    readonly name: "setAllowance";
    readonly outputs: readonly [];
    readonly stateMutability: "payable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "fleet";
        readonly type: "bytes32";
    }, {
        readonly name: "quota";
        readonly type: "uint32";
    }, {
        readonly name: "prefix";
        readonly type: "string";
    }];
    readonly name: "setEnrollmentQuota";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "minimum";
        readonly type: "uint8";
    }];
    readonly name: "setMinTrustLevel";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "skippedOf";
    readonly outputs: readonly [{
        readonly name: "messages";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly name: "statusOf";
    readonly outputs: readonly [{
        readonly name: "status";
        readonly type: "uint8";
    }, {
        readonly name: "code";
        readonly type: "uint16";
    }, {
        readonly name: "resultHash";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }];
    readonly name: "streamHead";
    readonly outputs: readonly [{
        readonly name: "head";
        readonly type: "bytes32";
    }, {
        readonly name: "position";
        readonly type: "uint64";
    }, {
        readonly name: "blockNumber";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "streamOf";
    readonly outputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "thingOf";
    readonly outputs: readonly [{
        readonly name: "id";
        readonly type: "string";
    }, {
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly name: "generation";
        readonly type: "uint64";
    }, {
        readonly name: "keyType";
        readonly type: "uint8";
    }, {
        readonly name: "key";
        readonly type: "bytes";
    }, {
        readonly name: "description";
        readonly type: "bytes";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "transferOfferOf";
    readonly outputs: readonly [{
        readonly name: "to";
        readonly type: "address";
    }, {
        readonly name: "offer";
        readonly type: "uint32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly components: readonly [{
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "otherThing";
            readonly type: "bytes32";
        }, {
            readonly name: "subject";
            readonly type: "bytes32";
        }, {
            readonly name: "model";
            readonly type: "bytes32";
        }, {
            readonly name: "property";
            readonly type: "bytes32";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "minTrustLevel";
            readonly type: "uint8";
        }, {
            readonly name: "startTime";
            readonly type: "uint64";
        }, {
            readonly name: "endTime";
            readonly type: "uint64";
        }, {
            readonly name: "comparison";
            readonly type: "uint8";
        }, {
            readonly name: "threshold";
            readonly type: "int256";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "hysteresis";
            readonly type: "uint256";
        }, {
            readonly name: "minReadings";
            readonly type: "uint32";
        }, {
            readonly name: "duration";
            readonly type: "uint64";
        }, {
            readonly name: "interval";
            readonly type: "uint64";
        }, {
            readonly name: "radiusMeters";
            readonly type: "uint32";
        }, {
            readonly name: "area";
            readonly type: "int256[]";
        }, {
            readonly name: "maxFirings";
            readonly type: "uint32";
        }, {
            readonly name: "maxPending";
            readonly type: "uint32";
        }, {
            readonly name: "action";
            readonly type: "bytes4";
        }, {
            readonly name: "actionGas";
            readonly type: "uint32";
        }, {
            readonly name: "maxFeePerGas";
            readonly type: "uint128";
        }];
        readonly name: "trigger";
        readonly type: "tuple";
    }];
    readonly name: "triggerDeposit";
    readonly outputs: readonly [{
        readonly name: "value";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "triggerOf";
    readonly outputs: readonly [{
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly components: readonly [{
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "otherThing";
            readonly type: "bytes32";
        }, {
            readonly name: "subject";
            readonly type: "bytes32";
        }, {
            readonly name: "model";
            readonly type: "bytes32";
        }, {
            readonly name: "property";
            readonly type: "bytes32";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "minTrustLevel";
            readonly type: "uint8";
        }, {
            readonly name: "startTime";
            readonly type: "uint64";
        }, {
            readonly name: "endTime";
            readonly type: "uint64";
        }, {
            readonly name: "comparison";
            readonly type: "uint8";
        }, {
            readonly name: "threshold";
            readonly type: "int256";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "hysteresis";
            readonly type: "uint256";
        }, {
            readonly name: "minReadings";
            readonly type: "uint32";
        }, {
            readonly name: "duration";
            readonly type: "uint64";
        }, {
            readonly name: "interval";
            readonly type: "uint64";
        }, {
            readonly name: "radiusMeters";
            readonly type: "uint32";
        }, {
            readonly name: "area";
            readonly type: "int256[]";
        }, {
            readonly name: "maxFirings";
            readonly type: "uint32";
        }, {
            readonly name: "maxPending";
            readonly type: "uint32";
        }, {
            readonly name: "action";
            readonly type: "bytes4";
        }, {
            readonly name: "actionGas";
            readonly type: "uint32";
        }, {
            readonly name: "maxFeePerGas";
            readonly type: "uint128";
        }];
        readonly name: "trigger";
        readonly type: "tuple";
    }, {
        readonly name: "status";
        readonly type: "uint8";
    }, {
        readonly name: "firings";
        readonly type: "uint64";
    }, {
        readonly name: "pending_";
        readonly type: "uint32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "description";
        readonly type: "bytes";
    }];
    readonly name: "update";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "to";
        readonly type: "address";
    }, {
        readonly name: "value";
        readonly type: "uint256";
    }];
    readonly name: "withdraw";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}];
/** contracts/IPrivateStreams.sol */
export declare const privateStreamsAbi: readonly [{
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "AlreadyApproved";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "member";
        readonly type: "uint32";
    }];
    readonly name: "AlreadyRaised";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "GatewayRequired";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly name: "expiry";
        readonly type: "uint64";
    }];
    readonly name: "Held";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InternalError";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidCommitment";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidDays";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "device";
        readonly type: "bytes32";
    }];
    readonly name: "InvalidDevice";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidFact";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidTerms";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "IsPrivate";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "first";
        readonly type: "uint256";
    }, {
        readonly name: "second";
        readonly type: "uint256";
    }];
    readonly name: "LengthMismatch";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "LimitExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "MalformedArguments";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "MemberRequired";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "MissingSelector";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NoValue";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "NotApproved";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "caller";
        readonly type: "address";
    }];
    readonly name: "NotAuthorized";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "member";
        readonly type: "uint32";
    }];
    readonly name: "NotOpen";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NotPayable";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "thing";
        readonly type: "bytes32";
    }];
    readonly name: "NotPrivate";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "NotPrivateTrigger";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "member";
        readonly type: "uint32";
    }];
    readonly name: "NotReader";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NothingExpired";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "deadline";
        readonly type: "uint64";
    }];
    readonly name: "ResponsePending";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "own";
        readonly type: "uint256";
    }, {
        readonly name: "taken";
        readonly type: "uint256";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "ShareExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "TransferFailed";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "batch";
        readonly type: "uint64";
    }];
    readonly name: "UnknownBatch";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "erasure";
        readonly type: "uint64";
    }];
    readonly name: "UnknownErasure";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "UnknownFunction";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInDelegateCall";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInStaticCall";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "expected";
        readonly type: "uint64";
    }];
    readonly name: "WrongSequence";
    readonly type: "error";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly components: readonly [{
            readonly name: "device";
            readonly type: "bytes32";
        }, {
            readonly name: "counterparty";
            readonly type: "uint32";
        }, {
            readonly name: "expiry";
            readonly type: "uint64";
        }, {
            readonly name: "responseSeconds";
            readonly type: "uint32";
        }];
        readonly indexed: false;
        readonly name: "terms";
        readonly type: "tuple";
    }];
    readonly name: "ApprovalRequested";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly indexed: false;
        readonly name: "batch";
        readonly type: "uint64";
    }];
    readonly name: "ChallengeWithdrawn";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly indexed: false;
        readonly name: "batch";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "deadline";
        readonly type: "uint64";
    }];
    readonly name: "Challenged";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "gateway";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "batch";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "sequence";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "root";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "count";
        readonly type: "uint32";
    }];
    readonly name: "Committed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "definitionHash";
        readonly type: "bytes32";
    }];
    readonly name: "DefinitionUpdated";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: false;
        readonly name: "batch";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "leaf";
        readonly type: "bytes32";
    }];
    readonly name: "Disclosed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly indexed: false;
        readonly name: "batch";
        readonly type: "uint64";
    }];
    readonly name: "DisputeDeclared";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "member";
        readonly type: "uint32";
    }];
    readonly name: "Endorsed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "erasure";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "index";
        readonly type: "uint64";
    }, {
        readonly components: readonly [{
            readonly name: "device";
            readonly type: "bytes32";
        }, {
            readonly name: "firstDay";
            readonly type: "uint32";
        }, {
            readonly name: "lastDay";
            readonly type: "uint32";
        }, {
            readonly name: "throughBatch";
            readonly type: "uint64";
        }, {
            readonly name: "time";
            readonly type: "uint64";
        }];
        readonly indexed: false;
        readonly name: "tombstone";
        readonly type: "tuple";
    }];
    readonly name: "Erased";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "erasure";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "device";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "firstDay";
        readonly type: "uint32";
    }, {
        readonly indexed: false;
        readonly name: "lastDay";
        readonly type: "uint32";
    }];
    readonly name: "ErasureRequested";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "isFleet";
        readonly type: "bool";
    }, {
        readonly indexed: false;
        readonly name: "definitionHash";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "gateways";
        readonly type: "address[]";
    }];
    readonly name: "PrivateStreamRegistered";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly indexed: false;
        readonly name: "device";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "fromTime";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "toTime";
        readonly type: "uint64";
    }];
    readonly name: "ReaderSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "retentionDays";
        readonly type: "uint32";
    }];
    readonly name: "RetentionSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly indexed: false;
        readonly name: "time";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "deadline";
        readonly type: "uint64";
    }];
    readonly name: "SilenceClaimed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly indexed: false;
        readonly name: "time";
        readonly type: "uint64";
    }];
    readonly name: "SilenceConcluded";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly indexed: false;
        readonly name: "batch";
        readonly type: "uint64";
    }];
    readonly name: "SilenceRefuted";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "stream";
        readonly type: "bytes32";
    }];
    readonly name: "TriggerApproved";
    readonly type: "event";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "approveTrigger";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "batch";
        readonly type: "uint64";
    }];
    readonly name: "batchOf";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "number";
            readonly type: "uint64";
        }, {
            readonly name: "root";
            readonly type: "bytes32";
        }, {
            readonly name: "gateway";
            readonly type: "address";
        }, {
            readonly name: "sequence";
            readonly type: "uint64";
        }, {
            readonly name: "count";
            readonly type: "uint32";
        }, {
            readonly name: "firstMs";
            readonly type: "uint64";
        }, {
            readonly name: "lastMs";
            readonly type: "uint64";
        }, {
            readonly name: "blockNumber";
            readonly type: "uint64";
        }, {
            readonly name: "blockTime";
            readonly type: "uint64";
        }];
        readonly name: "";
        readonly type: "tuple";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "batch";
        readonly type: "uint64";
    }, {
        readonly name: "device";
        readonly type: "bytes32";
    }];
    readonly name: "challenge";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly name: "time";
        readonly type: "uint64";
    }];
    readonly name: "claimSilence";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "sequence";
        readonly type: "uint64";
    }, {
        readonly name: "root";
        readonly type: "bytes32";
    }, {
        readonly name: "count";
        readonly type: "uint32";
    }, {
        readonly name: "firstMs";
        readonly type: "uint64";
    }, {
        readonly name: "lastMs";
        readonly type: "uint64";
    }];
    readonly name: "commit";
    readonly outputs: readonly [{
        readonly name: "batch";
        readonly type: "uint64";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "erasure";
        readonly type: "uint64";
    }];
    readonly name: "completeErasure";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly name: "member";
        readonly type: "uint32";
    }];
    readonly name: "concludeSilence";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly components: readonly [{
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "otherThing";
            readonly type: "bytes32";
        }, {
            readonly name: "subject";
            readonly type: "bytes32";
        }, {
            readonly name: "model";
            readonly type: "bytes32";
        }, {
            readonly name: "property";
            readonly type: "bytes32";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "minTrustLevel";
            readonly type: "uint8";
        }, {
            readonly name: "startTime";
            readonly type: "uint64";
        }, {
            readonly name: "endTime";
            readonly type: "uint64";
        }, {
            readonly name: "comparison";
            readonly type: "uint8";
        }, {
            readonly name: "threshold";
            readonly type: "int256";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "hysteresis";
            readonly type: "uint256";
        }, {
            readonly name: "minReadings";
            readonly type: "uint32";
        }, {
            readonly name: "duration";
            readonly type: "uint64";
        }, {
            readonly name: "interval";
            readonly type: "uint64";
        }, {
            readonly name: "radiusMeters";
            readonly type: "uint32";
        }, {
            readonly name: "area";
            readonly type: "int256[]";
        }, {
            readonly name: "maxFirings";
            readonly type: "uint32";
        }, {
            readonly name: "maxPending";
            readonly type: "uint32";
        }, {
            readonly name: "action";
            readonly type: "bytes4";
        }, {
            readonly name: "actionGas";
            readonly type: "uint32";
        }, {
            readonly name: "maxFeePerGas";
            readonly type: "uint128";
        }];
        readonly name: "trigger";
        readonly type: "tuple";
    }, {
        readonly components: readonly [{
            readonly name: "device";
            readonly type: "bytes32";
        }, {
            readonly name: "counterparty";
            readonly type: "uint32";
        }, {
            readonly name: "expiry";
            readonly type: "uint64";
        }, {
            readonly name: "responseSeconds";
            readonly type: "uint32";
        }];
        readonly name: "terms";
        readonly type: "tuple";
    }];
    readonly name: "createPrivateTrigger";
    readonly outputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly stateMutability: "payable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly name: "batch";
        readonly type: "uint64";
    }];
    readonly name: "declareDispute";
    readonly outputs: readonly [{
        readonly name: "isComplete";
        readonly type: "bool";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly components: readonly [{
            readonly name: "batch";
            readonly type: "uint64";
        }, {
            readonly components: readonly [{
                readonly name: "timeMs";
                readonly type: "uint64";
            }, {
                readonly name: "mappingId";
                readonly type: "bytes32";
            }, {
                readonly name: "possibleDuplicate";
                readonly type: "bool";
            }, {
                readonly name: "payload";
                readonly type: "bytes";
            }, {
                readonly name: "signature";
                readonly type: "bytes";
            }];
            readonly name: "message";
            readonly type: "tuple";
        }, {
            readonly name: "salt";
            readonly type: "bytes32";
        }, {
            readonly name: "leaves";
            readonly type: "bytes32[]";
        }, {
            readonly name: "proof";
            readonly type: "bytes[]";
        }, {
            readonly name: "readingTimeMs";
            readonly type: "uint64";
        }];
        readonly name: "disclosures";
        readonly type: "tuple[]";
    }];
    readonly name: "disclose";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly components: readonly [{
            readonly name: "timeMs";
            readonly type: "uint64";
        }, {
            readonly name: "beyond";
            readonly type: "bool";
        }];
        readonly name: "marks";
        readonly type: "tuple[]";
    }, {
        readonly components: readonly [{
            readonly name: "index";
            readonly type: "uint32";
        }, {
            readonly name: "bits";
            readonly type: "uint256";
        }];
        readonly name: "slots";
        readonly type: "tuple[]";
    }];
    readonly name: "endorse";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "device";
        readonly type: "bytes32";
    }, {
        readonly name: "firstDay";
        readonly type: "uint32";
    }, {
        readonly name: "lastDay";
        readonly type: "uint32";
    }];
    readonly name: "erase";
    readonly outputs: readonly [{
        readonly name: "erasure";
        readonly type: "uint64";
    }, {
        readonly name: "isComplete";
        readonly type: "bool";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }];
    readonly name: "expire";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }];
    readonly name: "privateStreamOf";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "owner";
            readonly type: "address";
        }, {
            readonly name: "member";
            readonly type: "uint32";
        }, {
            readonly name: "isFleet";
            readonly type: "bool";
        }, {
            readonly name: "isRetired";
            readonly type: "bool";
        }, {
            readonly name: "definitionHash";
            readonly type: "bytes32";
        }, {
            readonly name: "batches";
            readonly type: "uint64";
        }, {
            readonly name: "lastCommitTime";
            readonly type: "uint64";
        }, {
            readonly name: "maxDelaySeconds";
            readonly type: "uint64";
        }, {
            readonly name: "retentionDays";
            readonly type: "uint32";
        }, {
            readonly name: "tombstones";
            readonly type: "uint64";
        }, {
            readonly name: "revision";
            readonly type: "uint64";
        }];
        readonly name: "";
        readonly type: "tuple";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }];
    readonly name: "privateTriggerOf";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "device";
            readonly type: "bytes32";
        }, {
            readonly name: "counterparty";
            readonly type: "uint32";
        }, {
            readonly name: "expiry";
            readonly type: "uint64";
        }, {
            readonly name: "responseSeconds";
            readonly type: "uint32";
        }];
        readonly name: "terms";
        readonly type: "tuple";
    }, {
        readonly name: "approvedAt";
        readonly type: "uint64";
    }, {
        readonly name: "changes";
        readonly type: "uint64";
    }, {
        readonly name: "disputedBatch";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly name: "device";
        readonly type: "bytes32";
    }];
    readonly name: "readerOf";
    readonly outputs: readonly [{
        readonly name: "fromTime";
        readonly type: "uint64";
    }, {
        readonly name: "toTime";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "triggerId";
        readonly type: "uint256";
    }, {
        readonly name: "batch";
        readonly type: "uint64";
    }, {
        readonly name: "proof";
        readonly type: "bytes[]";
    }];
    readonly name: "refuteSilence";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "blindedId";
        readonly type: "bytes32";
    }, {
        readonly name: "isFleet";
        readonly type: "bool";
    }, {
        readonly name: "definitionHash";
        readonly type: "bytes32";
    }, {
        readonly name: "gateways";
        readonly type: "address[]";
    }];
    readonly name: "registerPrivate";
    readonly outputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "gateway";
        readonly type: "address";
    }];
    readonly name: "sequenceOf";
    readonly outputs: readonly [{
        readonly name: "sequence";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "member";
        readonly type: "uint32";
    }, {
        readonly name: "device";
        readonly type: "bytes32";
    }, {
        readonly name: "fromTime";
        readonly type: "uint64";
    }, {
        readonly name: "toTime";
        readonly type: "uint64";
    }];
    readonly name: "setReader";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "retentionDays";
        readonly type: "uint32";
    }];
    readonly name: "setRetention";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "index";
        readonly type: "uint64";
    }];
    readonly name: "tombstoneOf";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "device";
            readonly type: "bytes32";
        }, {
            readonly name: "firstDay";
            readonly type: "uint32";
        }, {
            readonly name: "lastDay";
            readonly type: "uint32";
        }, {
            readonly name: "throughBatch";
            readonly type: "uint64";
        }, {
            readonly name: "time";
            readonly type: "uint64";
        }];
        readonly name: "";
        readonly type: "tuple";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "definitionHash";
        readonly type: "bytes32";
    }];
    readonly name: "updateDefinition";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "stream";
        readonly type: "bytes32";
    }, {
        readonly name: "batch";
        readonly type: "uint64";
    }];
    readonly name: "withdrawChallenge";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}];
/** contracts/IContractDatabase.sol */
export declare const contractDatabaseAbi: readonly [{
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }];
    readonly name: "AlreadyOpen";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "index";
        readonly type: "uint8";
    }];
    readonly name: "IndexNotSorted";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InternalError";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidAttestation";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidContent";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidFetch";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "offset";
        readonly type: "uint256";
    }, {
        readonly name: "length";
        readonly type: "uint256";
    }];
    readonly name: "InvalidField";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidProvider";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "table";
        readonly type: "bytes32";
    }];
    readonly name: "KeyModeMismatch";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "first";
        readonly type: "uint256";
    }, {
        readonly name: "second";
        readonly type: "uint256";
    }];
    readonly name: "LengthMismatch";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "LimitExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "MalformedArguments";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "MissingSelector";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NoValue";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "caller";
        readonly type: "address";
    }];
    readonly name: "NotAuthorized";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NotPayable";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "index";
        readonly type: "uint8";
    }];
    readonly name: "NotUnique";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "own";
        readonly type: "uint256";
    }, {
        readonly name: "taken";
        readonly type: "uint256";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "ShareExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "table";
        readonly type: "bytes32";
    }];
    readonly name: "TableInUse";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "TransferFailed";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }];
    readonly name: "UnknownDatabase";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "UnknownFunction";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "index";
        readonly type: "uint8";
    }];
    readonly name: "UnknownIndex";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "provider";
        readonly type: "bytes32";
    }];
    readonly name: "UnknownProvider";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInDelegateCall";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInStaticCall";
    readonly type: "error";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly name: "Appended";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "key";
        readonly type: "bytes32";
    }];
    readonly name: "Changed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "position";
        readonly type: "uint256";
    }, {
        readonly indexed: false;
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly name: "Corrected";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "columns";
        readonly type: "string";
    }];
    readonly name: "Declared";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "position";
        readonly type: "uint256";
    }];
    readonly name: "EntryRemoved";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "events";
        readonly type: "uint8";
    }];
    readonly name: "EventsSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "key";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "offset";
        readonly type: "uint256";
    }, {
        readonly indexed: false;
        readonly name: "length";
        readonly type: "uint256";
    }, {
        readonly indexed: false;
        readonly name: "value";
        readonly type: "uint256";
    }];
    readonly name: "FieldWritten";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "to";
        readonly type: "address";
    }];
    readonly name: "Offered";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "owner";
        readonly type: "address";
    }];
    readonly name: "OwnerSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "provider";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "kind";
        readonly type: "uint8";
    }];
    readonly name: "ProviderSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "key";
        readonly type: "bytes32";
    }];
    readonly name: "Removed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "removed";
        readonly type: "uint256";
    }];
    readonly name: "Trimmed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "account";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "allowed";
        readonly type: "bool";
    }];
    readonly name: "WriterSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "key";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly name: "Written";
    readonly type: "event";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }];
    readonly name: "accept";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly name: "add";
    readonly outputs: readonly [{
        readonly name: "key";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly name: "append";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly name: "timesMs";
        readonly type: "uint64[]";
    }, {
        readonly name: "values";
        readonly type: "bytes[]";
    }];
    readonly name: "appendMany";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "canWrite";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "bool";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "offset";
        readonly type: "uint256";
    }, {
        readonly name: "length";
        readonly type: "uint256";
    }, {
        readonly name: "cursor";
        readonly type: "uint256";
    }, {
        readonly name: "limit";
        readonly type: "uint256";
    }];
    readonly name: "column";
    readonly outputs: readonly [{
        readonly name: "fields";
        readonly type: "bytes";
    }, {
        readonly name: "next";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }];
    readonly name: "columnsOf";
    readonly outputs: readonly [{
        readonly name: "columns";
        readonly type: "string";
    }, {
        readonly components: readonly [{
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "offset";
            readonly type: "uint16";
        }, {
            readonly name: "length";
            readonly type: "uint8";
        }];
        readonly name: "indexes";
        readonly type: "tuple[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly name: "position";
        readonly type: "uint256";
    }, {
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly name: "correct";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }];
    readonly name: "count";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "columns";
        readonly type: "string";
    }, {
        readonly components: readonly [{
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "offset";
            readonly type: "uint16";
        }, {
            readonly name: "length";
            readonly type: "uint8";
        }];
        readonly name: "indexes";
        readonly type: "tuple[]";
    }];
    readonly name: "declare";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "key";
        readonly type: "bytes32";
    }];
    readonly name: "exists";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "bool";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "provider";
        readonly type: "bytes32";
    }, {
        readonly components: readonly [{
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "operation";
            readonly type: "uint8";
        }, {
            readonly name: "affordance";
            readonly type: "string";
        }, {
            readonly name: "input";
            readonly type: "bytes";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "aggregation";
            readonly type: "uint8";
        }, {
            readonly name: "minGateways";
            readonly type: "uint8";
        }, {
            readonly name: "deadline";
            readonly type: "uint64";
        }, {
            readonly name: "maxAttempts";
            readonly type: "uint8";
        }, {
            readonly name: "maxResultBytes";
            readonly type: "uint32";
        }, {
            readonly name: "onResult";
            readonly type: "bytes4";
        }, {
            readonly name: "onFailure";
            readonly type: "bytes4";
        }, {
            readonly name: "callbackGas";
            readonly type: "uint32";
        }, {
            readonly name: "maxFeePerGas";
            readonly type: "uint128";
        }];
        readonly name: "request";
        readonly type: "tuple";
    }];
    readonly name: "fetch";
    readonly outputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly stateMutability: "payable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "cid";
        readonly type: "bytes";
    }, {
        readonly name: "offset";
        readonly type: "uint64";
    }, {
        readonly name: "length";
        readonly type: "uint32";
    }, {
        readonly components: readonly [{
            readonly name: "thing";
            readonly type: "bytes32";
        }, {
            readonly name: "operation";
            readonly type: "uint8";
        }, {
            readonly name: "affordance";
            readonly type: "string";
        }, {
            readonly name: "input";
            readonly type: "bytes";
        }, {
            readonly name: "mappingId";
            readonly type: "bytes32";
        }, {
            readonly name: "aggregation";
            readonly type: "uint8";
        }, {
            readonly name: "minGateways";
            readonly type: "uint8";
        }, {
            readonly name: "deadline";
            readonly type: "uint64";
        }, {
            readonly name: "maxAttempts";
            readonly type: "uint8";
        }, {
            readonly name: "maxResultBytes";
            readonly type: "uint32";
        }, {
            readonly name: "onResult";
            readonly type: "bytes4";
        }, {
            readonly name: "onFailure";
            readonly type: "bytes4";
        }, {
            readonly name: "callbackGas";
            readonly type: "uint32";
        }, {
            readonly name: "maxFeePerGas";
            readonly type: "uint128";
        }];
        readonly name: "request";
        readonly type: "tuple";
    }];
    readonly name: "fetchContent";
    readonly outputs: readonly [{
        readonly name: "requestId";
        readonly type: "uint256";
    }];
    readonly stateMutability: "payable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "key";
        readonly type: "bytes32";
    }, {
        readonly name: "offset";
        readonly type: "uint256";
    }, {
        readonly name: "length";
        readonly type: "uint256";
    }];
    readonly name: "field";
    readonly outputs: readonly [{
        readonly name: "value";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "index";
        readonly type: "uint8";
    }, {
        readonly name: "from";
        readonly type: "uint256";
    }, {
        readonly name: "to";
        readonly type: "uint256";
    }, {
        readonly name: "cursor";
        readonly type: "uint256";
    }, {
        readonly name: "limit";
        readonly type: "uint256";
    }, {
        readonly name: "newestFirst";
        readonly type: "bool";
    }];
    readonly name: "find";
    readonly outputs: readonly [{
        readonly name: "keys";
        readonly type: "bytes32[]";
    }, {
        readonly name: "values";
        readonly type: "bytes[]";
    }, {
        readonly name: "next";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "key";
        readonly type: "bytes32";
    }];
    readonly name: "get";
    readonly outputs: readonly [{
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "keys";
        readonly type: "bytes32[]";
    }];
    readonly name: "getMany";
    readonly outputs: readonly [{
        readonly name: "values";
        readonly type: "bytes[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "series";
        readonly type: "bytes32";
    }];
    readonly name: "latestEntry";
    readonly outputs: readonly [{
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "to";
        readonly type: "address";
    }];
    readonly name: "offer";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "salt";
        readonly type: "bytes32";
    }];
    readonly name: "open";
    readonly outputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }];
    readonly name: "ownerOf";
    readonly outputs: readonly [{
        readonly name: "owner";
        readonly type: "address";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "provider";
        readonly type: "bytes32";
    }];
    readonly name: "providerOf";
    readonly outputs: readonly [{
        readonly name: "owner";
        readonly type: "address";
    }, {
        readonly name: "kind";
        readonly type: "uint8";
    }, {
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "keys";
        readonly type: "bytes[]";
    }, {
        readonly name: "policy";
        readonly type: "bytes";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "key";
        readonly type: "bytes32";
    }, {
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly name: "put";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "keys";
        readonly type: "bytes32[]";
    }, {
        readonly name: "values";
        readonly type: "bytes[]";
    }];
    readonly name: "putMany";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly name: "fromMs";
        readonly type: "uint64";
    }, {
        readonly name: "toMs";
        readonly type: "uint64";
    }, {
        readonly name: "cursor";
        readonly type: "uint256";
    }, {
        readonly name: "limit";
        readonly type: "uint256";
    }, {
        readonly name: "newestFirst";
        readonly type: "bool";
    }];
    readonly name: "range";
    readonly outputs: readonly [{
        readonly name: "timesMs";
        readonly type: "uint64[]";
    }, {
        readonly name: "values";
        readonly type: "bytes[]";
    }, {
        readonly name: "next";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "key";
        readonly type: "bytes32";
    }];
    readonly name: "remove";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly name: "position";
        readonly type: "uint256";
    }];
    readonly name: "removeEntry";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "cursor";
        readonly type: "uint256";
    }, {
        readonly name: "limit";
        readonly type: "uint256";
    }, {
        readonly name: "newestFirst";
        readonly type: "bool";
    }];
    readonly name: "rows";
    readonly outputs: readonly [{
        readonly name: "keys";
        readonly type: "bytes32[]";
    }, {
        readonly name: "values";
        readonly type: "bytes[]";
    }, {
        readonly name: "next";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "cursor";
        readonly type: "uint256";
    }, {
        readonly name: "limit";
        readonly type: "uint256";
    }];
    readonly name: "scan";
    readonly outputs: readonly [{
        readonly name: "keys";
        readonly type: "bytes32[]";
    }, {
        readonly name: "next";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "events";
        readonly type: "uint8";
    }];
    readonly name: "setEvents";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "key";
        readonly type: "bytes32";
    }, {
        readonly name: "offset";
        readonly type: "uint256";
    }, {
        readonly name: "length";
        readonly type: "uint256";
    }, {
        readonly name: "value";
        readonly type: "uint256";
    }];
    readonly name: "setField";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "kind";
        readonly type: "uint8";
    }, {
        readonly name: "thing";
        readonly type: "bytes32";
    }, {
        readonly name: "keys";
        readonly type: "bytes[]";
    }, {
        readonly name: "policy";
        readonly type: "bytes";
    }];
    readonly name: "setProvider";
    readonly outputs: readonly [{
        readonly name: "provider";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "account";
        readonly type: "address";
    }, {
        readonly name: "allowed";
        readonly type: "bool";
    }];
    readonly name: "setWriter";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "table";
        readonly type: "bytes32";
    }, {
        readonly name: "key";
        readonly type: "bytes32";
    }];
    readonly name: "slotOf";
    readonly outputs: readonly [{
        readonly name: "slot";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "series";
        readonly type: "bytes32";
    }, {
        readonly name: "beforeMs";
        readonly type: "uint64";
    }, {
        readonly name: "limit";
        readonly type: "uint256";
    }];
    readonly name: "trim";
    readonly outputs: readonly [{
        readonly name: "removed";
        readonly type: "uint256";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "policy";
        readonly type: "bytes";
    }, {
        readonly name: "nonce";
        readonly type: "bytes32";
    }, {
        readonly name: "evidence";
        readonly type: "bytes";
    }];
    readonly name: "verifyAttestation";
    readonly outputs: readonly [{
        readonly name: "claims";
        readonly type: "bytes";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "cid";
        readonly type: "bytes";
    }, {
        readonly name: "offset";
        readonly type: "uint64";
    }, {
        readonly name: "length";
        readonly type: "uint32";
    }, {
        readonly name: "blocks";
        readonly type: "bytes[]";
    }];
    readonly name: "verifyContent";
    readonly outputs: readonly [{
        readonly name: "data";
        readonly type: "bytes";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "database";
        readonly type: "bytes32";
    }, {
        readonly name: "cursor";
        readonly type: "uint256";
    }, {
        readonly name: "limit";
        readonly type: "uint256";
    }];
    readonly name: "writers";
    readonly outputs: readonly [{
        readonly name: "accounts";
        readonly type: "address[]";
    }, {
        readonly name: "tables";
        readonly type: "bytes32[]";
    }, {
        readonly name: "next";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}];
/** contracts/ISemantics.sol */
export declare const semanticsAbi: readonly [{
    readonly inputs: readonly [];
    readonly name: "Incommensurable";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "Inexact";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InternalError";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidBinding";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidMapping";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidModel";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "offset";
        readonly type: "uint256";
    }];
    readonly name: "InvalidQuery";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InvalidUnit";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "first";
        readonly type: "uint256";
    }, {
        readonly name: "second";
        readonly type: "uint256";
    }];
    readonly name: "LengthMismatch";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "LimitExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "MalformedArguments";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "offset";
        readonly type: "uint256";
    }];
    readonly name: "MalformedPayload";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "MissingSelector";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "ModelMismatch";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NoValue";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "caller";
        readonly type: "address";
    }];
    readonly name: "NotAuthorized";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NotPayable";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "property";
        readonly type: "bytes32";
    }];
    readonly name: "OutOfRange";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "own";
        readonly type: "uint256";
    }, {
        readonly name: "taken";
        readonly type: "uint256";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "ShareExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "TimeNotFound";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly name: "toleranceSeconds";
        readonly type: "uint64";
    }];
    readonly name: "TimeTooOld";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "TransferFailed";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "UnknownFunction";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "mappingId";
        readonly type: "bytes32";
    }];
    readonly name: "UnknownMapping";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "model";
        readonly type: "bytes32";
    }];
    readonly name: "UnknownModel";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInDelegateCall";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInStaticCall";
    readonly type: "error";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "target";
        readonly type: "address";
    }, {
        readonly indexed: true;
        readonly name: "selector";
        readonly type: "bytes4";
    }, {
        readonly indexed: true;
        readonly name: "mappingId";
        readonly type: "bytes32";
    }];
    readonly name: "CallBound";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "emitter";
        readonly type: "address";
    }, {
        readonly indexed: true;
        readonly name: "topic0";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "mappingId";
        readonly type: "bytes32";
    }];
    readonly name: "EventBound";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "mappingId";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "model";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "format";
        readonly type: "uint8";
    }];
    readonly name: "MappingDefined";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "model";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "iri";
        readonly type: "string";
    }];
    readonly name: "ModelDefined";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "source";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "subject";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "mappingId";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "timeMs";
        readonly type: "uint64";
    }, {
        readonly indexed: false;
        readonly name: "timeSource";
        readonly type: "uint8";
    }, {
        readonly indexed: false;
        readonly name: "trustLevel";
        readonly type: "uint8";
    }, {
        readonly indexed: false;
        readonly name: "possibleDuplicate";
        readonly type: "bool";
    }, {
        readonly components: readonly [{
            readonly name: "property";
            readonly type: "bytes32";
        }, {
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "number";
            readonly type: "int256";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "unit";
            readonly type: "bytes32";
        }];
        readonly indexed: false;
        readonly name: "values";
        readonly type: "tuple[]";
    }, {
        readonly indexed: false;
        readonly name: "data";
        readonly type: "bytes[]";
    }];
    readonly name: "Observed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "source";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "mappingId";
        readonly type: "bytes32";
    }, {
        readonly indexed: true;
        readonly name: "property";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "reason";
        readonly type: "bytes";
    }];
    readonly name: "ValueRejected";
    readonly type: "event";
}, {
    readonly inputs: readonly [{
        readonly name: "target";
        readonly type: "address";
    }, {
        readonly name: "selector";
        readonly type: "bytes4";
    }, {
        readonly name: "mappingId";
        readonly type: "bytes32";
    }, {
        readonly name: "deployment";
        readonly type: "bytes";
    }];
    readonly name: "bindCall";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "emitter";
        readonly type: "address";
    }, {
        readonly name: "topic0";
        readonly type: "bytes32";
    }, {
        readonly name: "mappingId";
        readonly type: "bytes32";
    }, {
        readonly name: "deployment";
        readonly type: "bytes";
    }];
    readonly name: "bindEvent";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "contract_";
        readonly type: "address";
    }, {
        readonly name: "topicOrSelector";
        readonly type: "bytes32";
    }];
    readonly name: "bindingOf";
    readonly outputs: readonly [{
        readonly name: "mappingId";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "number";
        readonly type: "int256";
    }, {
        readonly name: "exponent";
        readonly type: "int8";
    }, {
        readonly name: "from";
        readonly type: "string";
    }, {
        readonly name: "to";
        readonly type: "string";
    }, {
        readonly name: "toExponent";
        readonly type: "int8";
    }];
    readonly name: "convert";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "int256";
    }];
    readonly stateMutability: "pure";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "number";
        readonly type: "int256";
    }, {
        readonly name: "exponent";
        readonly type: "int8";
    }, {
        readonly name: "from";
        readonly type: "string";
    }, {
        readonly name: "to";
        readonly type: "string";
    }, {
        readonly name: "toExponent";
        readonly type: "int8";
    }];
    readonly name: "convertRounded";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "int256";
    }];
    readonly stateMutability: "pure";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "model";
        readonly type: "bytes32";
    }, {
        readonly name: "format";
        readonly type: "uint8";
    }, {
        readonly name: "program";
        readonly type: "bytes";
    }];
    readonly name: "defineMapping";
    readonly outputs: readonly [{
        readonly name: "mappingId";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "iri";
        readonly type: "string";
    }, {
        readonly components: readonly [{
            readonly name: "property";
            readonly type: "bytes32";
        }, {
            readonly name: "iri";
            readonly type: "string";
        }, {
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "unit";
            readonly type: "string";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "minimum";
            readonly type: "int256";
        }, {
            readonly name: "maximum";
            readonly type: "int256";
        }];
        readonly name: "properties";
        readonly type: "tuple[]";
    }];
    readonly name: "defineModel";
    readonly outputs: readonly [{
        readonly name: "model";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "format";
        readonly type: "uint8";
    }, {
        readonly name: "document";
        readonly type: "bytes";
    }, {
        readonly name: "path";
        readonly type: "string";
    }];
    readonly name: "extract";
    readonly outputs: readonly [{
        readonly name: "kind";
        readonly type: "uint8";
    }, {
        readonly name: "value";
        readonly type: "bytes";
    }];
    readonly stateMutability: "pure";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "source";
        readonly type: "bytes32";
    }, {
        readonly name: "subject";
        readonly type: "bytes32";
    }, {
        readonly name: "model";
        readonly type: "bytes32";
    }, {
        readonly name: "property";
        readonly type: "bytes32";
    }];
    readonly name: "latest";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "subject";
            readonly type: "bytes32";
        }, {
            readonly name: "property";
            readonly type: "bytes32";
        }, {
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "number";
            readonly type: "int256";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "data";
            readonly type: "bytes";
        }, {
            readonly name: "unit";
            readonly type: "string";
        }, {
            readonly name: "timeMs";
            readonly type: "uint64";
        }, {
            readonly name: "timeSource";
            readonly type: "uint8";
        }];
        readonly name: "";
        readonly type: "tuple";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "mappingId";
        readonly type: "bytes32";
    }];
    readonly name: "mappingOf";
    readonly outputs: readonly [{
        readonly name: "model";
        readonly type: "bytes32";
    }, {
        readonly name: "format";
        readonly type: "uint8";
    }, {
        readonly name: "program";
        readonly type: "bytes";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "model";
        readonly type: "bytes32";
    }];
    readonly name: "modelOf";
    readonly outputs: readonly [{
        readonly name: "iri";
        readonly type: "string";
    }, {
        readonly components: readonly [{
            readonly name: "property";
            readonly type: "bytes32";
        }, {
            readonly name: "iri";
            readonly type: "string";
        }, {
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "unit";
            readonly type: "string";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "minimum";
            readonly type: "int256";
        }, {
            readonly name: "maximum";
            readonly type: "int256";
        }];
        readonly name: "properties";
        readonly type: "tuple[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "mappingId";
        readonly type: "bytes32";
    }, {
        readonly name: "subject";
        readonly type: "bytes32";
    }, {
        readonly name: "payload";
        readonly type: "bytes";
    }];
    readonly name: "normalize";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "subject";
            readonly type: "bytes32";
        }, {
            readonly name: "property";
            readonly type: "bytes32";
        }, {
            readonly name: "kind";
            readonly type: "uint8";
        }, {
            readonly name: "number";
            readonly type: "int256";
        }, {
            readonly name: "exponent";
            readonly type: "int8";
        }, {
            readonly name: "data";
            readonly type: "bytes";
        }, {
            readonly name: "unit";
            readonly type: "string";
        }, {
            readonly name: "timeMs";
            readonly type: "uint64";
        }, {
            readonly name: "timeSource";
            readonly type: "uint8";
        }];
        readonly name: "";
        readonly type: "tuple[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "mappingId";
        readonly type: "bytes32";
    }, {
        readonly name: "subject";
        readonly type: "bytes32";
    }, {
        readonly name: "payload";
        readonly type: "bytes";
    }];
    readonly name: "record";
    readonly outputs: readonly [{
        readonly name: "observations";
        readonly type: "uint256";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "identifier";
        readonly type: "string";
    }];
    readonly name: "subjectOf";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "bytes32";
    }];
    readonly stateMutability: "pure";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "from";
        readonly type: "bytes32";
    }, {
        readonly name: "to";
        readonly type: "bytes32";
    }, {
        readonly name: "subject";
        readonly type: "bytes32";
    }, {
        readonly name: "payload";
        readonly type: "bytes";
    }];
    readonly name: "translate";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "bytes";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "source";
        readonly type: "bytes32";
    }, {
        readonly name: "subject";
        readonly type: "bytes32";
    }, {
        readonly name: "model";
        readonly type: "bytes32";
    }, {
        readonly name: "property";
        readonly type: "bytes32";
    }];
    readonly name: "trustLevelOf";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "uint8";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "target";
        readonly type: "address";
    }, {
        readonly name: "selector";
        readonly type: "bytes4";
    }, {
        readonly name: "deployment";
        readonly type: "bytes";
    }];
    readonly name: "unbindCall";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "emitter";
        readonly type: "address";
    }, {
        readonly name: "topic0";
        readonly type: "bytes32";
    }, {
        readonly name: "deployment";
        readonly type: "bytes";
    }];
    readonly name: "unbindEvent";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}];
/** contracts/IGovernance.sol */
export declare const governanceAbi: readonly [{
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "AccountIsAdmin";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "AccountOfOtherMember";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "AlreadyVoted";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "InternalError";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "InvalidConsent";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "fault";
        readonly type: "uint8";
    }];
    readonly name: "InvalidProposal";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "first";
        readonly type: "uint256";
    }, {
        readonly name: "second";
        readonly type: "uint256";
    }];
    readonly name: "LengthMismatch";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "LimitExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "MalformedArguments";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "MissingSelector";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NoValue";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "caller";
        readonly type: "address";
    }];
    readonly name: "NotAuthorized";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "NotMemberAccount";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "NotPayable";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "status";
        readonly type: "uint8";
    }];
    readonly name: "ProposalNotOpen";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "limit";
        readonly type: "uint8";
    }, {
        readonly name: "own";
        readonly type: "uint256";
    }, {
        readonly name: "taken";
        readonly type: "uint256";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly name: "ShareExceeded";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "TransferFailed";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "selector";
        readonly type: "bytes4";
    }];
    readonly name: "UnknownFunction";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "memberId";
        readonly type: "uint32";
    }];
    readonly name: "UnknownMember";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "node";
        readonly type: "bytes32";
    }];
    readonly name: "UnknownNode";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "name";
        readonly type: "bytes32";
    }];
    readonly name: "UnknownParameter";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "proposalId";
        readonly type: "uint256";
    }];
    readonly name: "UnknownProposal";
    readonly type: "error";
}, {
    readonly inputs: readonly [{
        readonly name: "lastKnown";
        readonly type: "uint256";
    }];
    readonly name: "ValidatorSetUndecided";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInDelegateCall";
    readonly type: "error";
}, {
    readonly inputs: readonly [];
    readonly name: "WriteInStaticCall";
    readonly type: "error";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "proposalId";
        readonly type: "uint256";
    }, {
        readonly indexed: false;
        readonly name: "effectiveBlock";
        readonly type: "uint256";
    }];
    readonly name: "Enacted";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "memberId";
        readonly type: "uint32";
    }, {
        readonly indexed: true;
        readonly name: "account";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "enabled";
        readonly type: "bool";
    }];
    readonly name: "MemberAccountSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "memberId";
        readonly type: "uint32";
    }, {
        readonly indexed: true;
        readonly name: "admin";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "effectiveBlock";
        readonly type: "uint256";
    }];
    readonly name: "MemberAdminSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "memberId";
        readonly type: "uint32";
    }, {
        readonly indexed: true;
        readonly name: "node";
        readonly type: "bytes32";
    }, {
        readonly indexed: false;
        readonly name: "enabled";
        readonly type: "bool";
    }];
    readonly name: "MemberNodeSet";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "proposalId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "proposer";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "action";
        readonly type: "uint8";
    }, {
        readonly indexed: false;
        readonly name: "arguments";
        readonly type: "bytes";
    }];
    readonly name: "Proposed";
    readonly type: "event";
}, {
    readonly anonymous: false;
    readonly inputs: readonly [{
        readonly indexed: true;
        readonly name: "proposalId";
        readonly type: "uint256";
    }, {
        readonly indexed: true;
        readonly name: "account";
        readonly type: "address";
    }, {
        readonly indexed: false;
        readonly name: "support";
        readonly type: "bool";
    }];
    readonly name: "Voted";
    readonly type: "event";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }, {
        readonly name: "consent";
        readonly type: "bytes";
    }];
    readonly name: "addAccount";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "node";
        readonly type: "bytes32";
    }];
    readonly name: "addNode";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [];
    readonly name: "gateways";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "address[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "proposalId";
        readonly type: "uint256";
    }];
    readonly name: "join";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "memberId";
        readonly type: "uint32";
    }];
    readonly name: "member";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "id";
            readonly type: "uint32";
        }, {
            readonly name: "name";
            readonly type: "string";
        }, {
            readonly name: "admin";
            readonly type: "address";
        }, {
            readonly name: "permissions";
            readonly type: "uint8";
        }, {
            readonly name: "expelled";
            readonly type: "bool";
        }, {
            readonly name: "accounts";
            readonly type: "address[]";
        }, {
            readonly name: "nodes";
            readonly type: "bytes32[]";
        }];
        readonly name: "";
        readonly type: "tuple";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [];
    readonly name: "memberCount";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "uint32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "name";
        readonly type: "string";
    }];
    readonly name: "memberNamed";
    readonly outputs: readonly [{
        readonly name: "memberId";
        readonly type: "uint32";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "memberOf";
    readonly outputs: readonly [{
        readonly name: "memberId";
        readonly type: "uint32";
    }, {
        readonly name: "active";
        readonly type: "bool";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "name";
        readonly type: "bytes32";
    }];
    readonly name: "parameter";
    readonly outputs: readonly [{
        readonly name: "value";
        readonly type: "uint256";
    }, {
        readonly name: "minimum";
        readonly type: "uint256";
    }, {
        readonly name: "maximum";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "permissionsOf";
    readonly outputs: readonly [{
        readonly name: "permissions";
        readonly type: "uint8";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "proposalId";
        readonly type: "uint256";
    }];
    readonly name: "proposalOf";
    readonly outputs: readonly [{
        readonly name: "proposer";
        readonly type: "address";
    }, {
        readonly name: "action";
        readonly type: "uint8";
    }, {
        readonly name: "arguments";
        readonly type: "bytes";
    }, {
        readonly name: "expiry";
        readonly type: "uint64";
    }, {
        readonly name: "powerFor";
        readonly type: "uint64";
    }, {
        readonly name: "powerAgainst";
        readonly type: "uint64";
    }, {
        readonly name: "status";
        readonly type: "uint8";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "cursor";
        readonly type: "uint256";
    }, {
        readonly name: "limit";
        readonly type: "uint256";
    }];
    readonly name: "proposals";
    readonly outputs: readonly [{
        readonly name: "proposalIds";
        readonly type: "uint256[]";
    }, {
        readonly name: "next";
        readonly type: "uint256";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "action";
        readonly type: "uint8";
    }, {
        readonly name: "arguments";
        readonly type: "bytes";
    }, {
        readonly name: "expiry";
        readonly type: "uint64";
    }];
    readonly name: "propose";
    readonly outputs: readonly [{
        readonly name: "proposalId";
        readonly type: "uint256";
    }];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [];
    readonly name: "protocolVersion";
    readonly outputs: readonly [{
        readonly name: "version";
        readonly type: "uint16";
    }, {
        readonly name: "firstBlock";
        readonly type: "uint64";
    }, {
        readonly name: "time";
        readonly type: "uint64";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "node";
        readonly type: "bytes32";
    }];
    readonly name: "removeNode";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "account";
        readonly type: "address";
    }];
    readonly name: "revokeAccount";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [];
    readonly name: "scheduledUpgrade";
    readonly outputs: readonly [{
        readonly name: "version";
        readonly type: "uint16";
    }, {
        readonly name: "time";
        readonly type: "uint64";
    }, {
        readonly name: "readiness";
        readonly type: "uint8";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "admin";
        readonly type: "address";
    }];
    readonly name: "setAdmin";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "validator";
        readonly type: "address";
    }];
    readonly name: "supportedVersion";
    readonly outputs: readonly [{
        readonly name: "";
        readonly type: "uint16";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [];
    readonly name: "validators";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "account";
            readonly type: "address";
        }, {
            readonly name: "publicKey";
            readonly type: "bytes";
        }, {
            readonly name: "power";
            readonly type: "uint64";
        }];
        readonly name: "";
        readonly type: "tuple[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "blockNumber";
        readonly type: "uint256";
    }];
    readonly name: "validatorsAt";
    readonly outputs: readonly [{
        readonly components: readonly [{
            readonly name: "account";
            readonly type: "address";
        }, {
            readonly name: "publicKey";
            readonly type: "bytes";
        }, {
            readonly name: "power";
            readonly type: "uint64";
        }];
        readonly name: "";
        readonly type: "tuple[]";
    }];
    readonly stateMutability: "view";
    readonly type: "function";
}, {
    readonly inputs: readonly [{
        readonly name: "proposalId";
        readonly type: "uint256";
    }, {
        readonly name: "support";
        readonly type: "bool";
    }];
    readonly name: "vote";
    readonly outputs: readonly [];
    readonly stateMutability: "nonpayable";
    readonly type: "function";
}];
