//! The methods of other Ethereum clients, according to their sources in August 2026. Stubs and the namespaces for
//! consensus clients are omitted.

/// Each client with its methods. Every line starts with a namespace, which can span several lines.
pub(super) static NODES: [(&str, &str); 3] = [("geth", GETH), ("reth", RETH), ("Besu", BESU)];

const GETH: &str = "
    admin: addPeer addTrustedPeer datadir exportChain importChain nodeInfo peers removePeer removeTrustedPeer
    admin: startHTTP startRPC startWS stopHTTP stopRPC stopWS
    debug: accountRange blockProfile chaindbCompact chaindbProperty clearTxpool cpuProfile dbAncient dbAncients
    debug: dbGet dumpBlock executionWitness freeOSMemory gcStats getAccessibleState getBadBlocks
    debug: getModifiedAccountsByHash getModifiedAccountsByNumber getRawBlock getRawHeader getRawReceipts
    debug: getRawTransaction getTrieFlushInterval goTrace intermediateRoots memStats mutexProfile preimage
    debug: printBlock replayBadBlock setBlockProfileRate setGCPercent setHead setMemoryLimit
    debug: setMutexProfileFraction setTrieFlushInterval stacks standardTraceBadBlockToFile
    debug: standardTraceBlockToFile startCPUProfile startGoTrace stopCPUProfile stopGoTrace storageRangeAt
    debug: traceBadBlock traceBlock traceBlockByHash traceBlockByNumber traceBlockFromFile traceCall traceChain
    debug: traceTransaction verbosity vmodule writeBlockProfile writeMemProfile writeMutexProfile
    eth: accounts baseFee blobBaseFee blockNumber call capabilities chainId config createAccessList
    eth: estimateGas feeHistory fillTransaction gasPrice getBalance getBlockByHash getBlockByNumber
    eth: getBlockReceipts getBlockTransactionCountByHash getBlockTransactionCountByNumber getCode
    eth: getFilterChanges getFilterLogs getHeaderByHash getHeaderByNumber getLogs getProof
    eth: getRawTransactionByBlockHashAndIndex getRawTransactionByBlockNumberAndIndex getRawTransactionByHash
    eth: getStorageAt getStorageValues getTransactionByBlockHashAndIndex getTransactionByBlockNumberAndIndex
    eth: getTransactionByHash getTransactionCount getTransactionReceipt getUncleByBlockHashAndIndex
    eth: getUncleByBlockNumberAndIndex getUncleCountByBlockHash getUncleCountByBlockNumber
    eth: maxPriorityFeePerGas newBlockFilter newFilter newPendingTransactionFilter pendingTransactions resend
    eth: sendRawTransaction sendRawTransactionSync sendTransaction sign signTransaction simulateV1 subscribe
    eth: syncing uninstallFilter unsubscribe
    miner: setExtra setGasLimit setGasPrice
    net: listening peerCount version
    rpc: modules
    testing: buildBlockV1
    txpool: content contentFrom inspect status
    web3: clientVersion sha3
";

const RETH: &str = "
    admin: addPeer addTrustedPeer banPeer clearTxpool nodeInfo peers removePeer removeTrustedPeer unbanPeer
    debug: accountAt accountInfoAt accountRange chainConfig clearTxpool codeByHash dbGet executionWitness
    debug: executionWitnessByBlockHash getAccessibleState getBadBlocks getModifiedAccountsByHash
    debug: getModifiedAccountsByNumber getRawBlock getRawBlockAccessList getRawHeader getRawReceipts
    debug: getRawTransaction getRawTransactions intermediateRoots seedHash standardTraceBadBlockToFile
    debug: standardTraceBlockToFile stateRootWithUpdates storageRangeAt traceBadBlock traceBlock
    debug: traceBlockByHash traceBlockByNumber traceCall traceCallMany traceTransaction
    erigon: getHeaderByNumber
    eth: accounts baseFee blobBaseFee blockNumber call callBundle callMany cancelBundle
    eth: cancelPrivateTransaction capabilities chainId config createAccessList estimateGas feeHistory
    eth: fillTransaction gasPrice getAccount getAccountInfo getBalance getBlockAccessList
    eth: getBlockAccessListByBlockHash getBlockAccessListByBlockNumber getBlockAccessListRaw getBlockByHash
    eth: getBlockByNumber getBlockReceipts getBlockTransactionCountByHash getBlockTransactionCountByNumber
    eth: getCode getFilterChanges getFilterLogs getHeaderByHash getHeaderByNumber getLogs getMultiProof
    eth: getProof getRawTransactionByBlockHashAndIndex getRawTransactionByBlockNumberAndIndex
    eth: getRawTransactionByHash getStorageAt getStorageValues getTransactionByBlockHashAndIndex
    eth: getTransactionByBlockNumberAndIndex getTransactionByHash getTransactionBySenderAndNonce
    eth: getTransactionCount getTransactionReceipt getUncleByBlockHashAndIndex getUncleByBlockNumberAndIndex
    eth: getUncleCountByBlockHash getUncleCountByBlockNumber maxPriorityFeePerGas newBlockFilter newFilter
    eth: newPendingTransactionFilter pendingTransactions protocolVersion sendBundle sendPrivateRawTransaction
    eth: sendPrivateTransaction sendRawTransaction sendRawTransactionConditional sendRawTransactionSync
    eth: sendTransaction sign signTransaction signTypedData simulateV1 subscribe syncing uninstallFilter
    eth: unsubscribe
    miner: setExtra setGasLimit setGasPrice
    net: listening peerCount version
    ots: getApiLevel getBlockDetails getBlockDetailsByHash getBlockTransactions getContractCreator
    ots: getHeaderByNumber getInternalOperations getTransactionBySenderAndNonce getTransactionError hasCode
    ots: traceTransaction
    rpc: modules
    testing: buildBlockV1 commitBlockV1
    trace: block blockOpcodeGas call callMany filter get rawTransaction replayBlockTransactions
    trace: replayTransaction transaction transactionOpcodeGas
    txpool: content contentFrom inspect status
    web3: clientVersion sha3
";

const BESU: &str = "
    admin: addPeer changeLogLevel generateLogBloomCache logsRemoveCache logsRepairCache nodeInfo peers
    admin: removePeer
    debug: accountAt accountRange batchSendRawTransaction getBadBlocks getRawBlock getRawBlockAccessList
    debug: getRawHeader getRawReceipts getRawTransaction metrics replayBlock resyncWorldState setHead
    debug: standardTraceBadBlockToFile standardTraceBlockToFile storageRangeAt traceBlock traceBlockByHash
    debug: traceBlockByNumber traceCall traceTransaction
    eth: accounts baseFee blobBaseFee blockNumber call capabilities chainId config createAccessList
    eth: estimateGas feeHistory gasPrice getBalance getBlockAccessList getBlockByHash getBlockByNumber
    eth: getBlockReceipts getBlockTransactionCountByHash getBlockTransactionCountByNumber getCode
    eth: getFilterChanges getFilterLogs getLogs getProof getStorageAt getStorageValues
    eth: getTransactionByBlockHashAndIndex getTransactionByBlockNumberAndIndex getTransactionByHash
    eth: getTransactionBySenderAndNonce getTransactionCount getTransactionReceipt getUncleByBlockHashAndIndex
    eth: getUncleByBlockNumberAndIndex getUncleCountByBlockHash getUncleCountByBlockNumber
    eth: maxPriorityFeePerGas newBlockFilter newFilter newPendingTransactionFilter protocolVersion
    eth: sendRawTransaction simulateV1 subscribe syncing uninstallFilter unsubscribe
    ibft: discardValidatorVote getPendingVotes getSignerMetrics getValidatorsByBlockHash
    ibft: getValidatorsByBlockNumber proposeValidatorVote
    miner: changeTargetGasLimit getExtraData getMinGasPrice getMinPriorityFee setExtraData setMinGasPrice
    miner: setMinPriorityFee
    net: enode listening peerCount services version
    perm: addAccountsToAllowlist addNodesToAllowlist getAccountsAllowlist getNodesAllowlist
    perm: reloadPermissionsFromFile removeAccountsFromAllowlist removeNodesFromAllowlist
    qbft: discardValidatorVote getPendingVotes getRequestTimeoutSeconds getSignerMetrics
    qbft: getValidatorsByBlockHash getValidatorsByBlockNumber proposeValidatorVote
    rpc: modules
    testing: buildBlockV1
    trace: block call callMany filter get rawTransaction replayBlockTransactions transaction
    txpool: besuPendingTransactions besuStatistics besuTransactions content contentFrom inspect status
    web3: clientVersion sha3
";

/// Returns the explanation for the methods of a namespace that Pervade does not have.
pub(super) fn reason(namespace: &str) -> Option<&'static str> {
    Some(match namespace {
        "admin" => {
            "Servers start with the node. Peers and the log level are managed through the [operator's \
             socket](#the-operators-socket)."
        }
        "debug" => {
            "These methods are specific to the internals of those clients. Blocks are final, so the head cannot be \
         reset."
        }
        "eth" => {
            "`eth_simulateV1` and `trace_callMany` run multiple calls. Wallets sign typed data. There are no bundles or \
             private transactions."
        }
        "ibft" | "qbft" => {
            "`pervade_getValidators` returns the validators. [Governance votes](../understand/governance.md) change them."
        }
        "miner" => {
            "The gas limit and the fees are chain parameters, which [governance votes](../understand/governance.md) change."
        }
        "net" => "`admin_nodeInfo` returns the addresses.",
        "ots" => "Use `erigon_getHeaderByNumber`.",
        "perm" => {
            "[Permissions](../understand/governance.md#permissions) are granted by governance votes and apply on all nodes."
        }
        "testing" => "Only validators produce blocks.",
        "trace" => "The steps of `vmTrace` include their gas.",
        "txpool" => "Use `txpool_content` and the [metrics](metrics.md).",
        _ => return None,
    })
}
