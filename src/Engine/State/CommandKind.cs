namespace RaftKv.Engine.State;

/// <summary>
/// Kinds of commands. Each command is described at its own type, for example Put at <c>PutCommand</c>.
/// Persisted in logs: numbers never change and are never reused.
/// </summary>
public enum CommandKind : byte
{
    // Writes of clients
    Put = 1,
    Delete = 2,
    CompareAndSet = 3,
    Increment = 4,
    IncrementFloat = 5,
    Append = 6,
    SetRange = 7,
    Expire = 8,
    Rename = 9,
    Clear = 10,
    Batch = 11,
    GetDelete = 12,
    GetExpire = 13,
    AcquireLock = 14,
    RenewLock = 15,
    ReleaseLock = 16,
    PrepareTransaction = 17,
    GroupBatch = 18,

    /// <summary>Runs a command of the application that embeds the nodes: see <c>CustomCommand</c>.</summary>
    [SinceLevel(2)]
    Custom = 19,

    [SinceLevel(3)]
    PutAny = 20,

    [SinceLevel(3)]
    ElementPut = 21,

    [SinceLevel(3)]
    ElementRemove = 22,

    [SinceLevel(3)]
    HashIncrement = 23,

    [SinceLevel(3)]
    HashIncrementFloat = 24,

    [SinceLevel(5)]
    DeleteListed = 29,

    // Queries. They change nothing.
    Get = 32,
    Scan = 33,
    Count = 34,
    KeyAt = 35,
    Usage = 36,
    Export = 37,
    AwaitLock = 38,
    ListTransactions = 39,
    ReadTransaction = 40,
    Watch = 41,
    ReadHistory = 42,

    [SinceLevel(2)]
    ReadCut = 43,

    [SinceLevel(2)]
    DescribeCut = 44,

    [SinceLevel(2)]
    Digest = 46,

    [SinceLevel(3)]
    SummarizeCut = 47,

    [SinceLevel(3)]
    GetAny = 48,

    [SinceLevel(3)]
    ElementGet = 49,

    [SinceLevel(3)]
    ElementScan = 50,

    [SinceLevel(3)]
    ElementRandom = 51,

    [SinceLevel(3)]
    ElementRequire = 52,

    [SinceLevel(3)]
    ElementBrowse = 53,

    [SinceLevel(3)]
    Preview = 54,

    [SinceLevel(5)]
    CountRange = 61,

    [SinceLevel(5)]
    RangeRequire = 62,

    [SinceLevel(4)]
    ReadTenure = 63,

    // Commands of nodes and operators
    OpenSession = 64,
    ResolveOutcome = 65,
    ExpireDue = 66,
    SkipEntry = 67,
    SetPartition = 68,
    DropPartition = 69,
    BeginExport = 70,
    ForgetChanges = 71,
    Release = 72,
    BeginImport = 73,
    Import = 74,
    Activate = 75,
    NoteOutage = 76,
    EndTransactions = 77,
    SettleTransaction = 78,
    SetFeatureLevel = 79,

    /// <summary>Part of a batch: see <c>RequiredCommand</c>.</summary>
    [SinceLevel(1)]
    Required = 80,

    [SinceLevel(1)]
    CompareStates = 81,

    /// <summary>The group's part of a consistent cut through all groups: see <c>CutCommand</c>.</summary>
    [SinceLevel(2)]
    Cut = 82,

    [SinceLevel(2)]
    ResumeCut = 83,

    [SinceLevel(2)]
    UpdateCut = 84,

    [SinceLevel(4)]
    Pause = 85,

    [SinceLevel(4)]
    Replace = 86,

    [SinceLevel(4)]
    FindApplicationKey = 87,

    [SinceLevel(4)]
    ConfirmResults = 88,

    [SinceLevel(4)]
    SetMemoryCeiling = 89,

    [SinceLevel(5)]
    FenceTransaction = 90,

    [SinceLevel(5)]
    WithdrawClaim = 95,

    SetGuard = 96,
    ListGuards = 97,
    RenewLocks = 98,

    [SinceLevel(5)]
    KeepClaims = 99,

    // Sorted sets: 100 to 119
    [SinceLevel(3)]
    SortedSetAdd = 100,

    [SinceLevel(3)]
    SortedSetRemove = 101,

    [SinceLevel(3)]
    SortedSetRemoveRange = 102,

    [SinceLevel(3)]
    SortedSetStoreRange = 103,

    [SinceLevel(3)]
    SortedSetStoreCombined = 104,

    [SinceLevel(3)]
    SortedSetGet = 110,

    [SinceLevel(3)]
    SortedSetRange = 111,

    [SinceLevel(3)]
    SortedSetRandom = 112,

    [SinceLevel(3)]
    SortedSetCombine = 113,

    [SinceLevel(5)]
    SortedSetRequire = 114,

    // Lists: 120 to 139
    [SinceLevel(3)]
    ListPush = 120,

    [SinceLevel(3)]
    ListPop = 121,

    [SinceLevel(3)]
    ListMove = 122,

    [SinceLevel(3)]
    ListSet = 123,

    [SinceLevel(3)]
    ListInsert = 124,

    [SinceLevel(3)]
    ListRemove = 125,

    [SinceLevel(3)]
    ListTrim = 126,

    [SinceLevel(3)]
    ListRange = 127,

    [SinceLevel(3)]
    ListFind = 128,

    // Sets: 140 to 149
    [SinceLevel(3)]
    SetPop = 140,

    [SinceLevel(3)]
    SetMove = 141,

    [SinceLevel(3)]
    SetCombine = 142,

    [SinceLevel(3)]
    SetStore = 143,

    // Streams: 150 to 179
    [SinceLevel(3)]
    StreamAdd = 150,

    [SinceLevel(3)]
    StreamTrim = 151,

    [SinceLevel(3)]
    StreamRemove = 152,

    [SinceLevel(3)]
    StreamSetId = 153,

    [SinceLevel(3)]
    StreamGroup = 154,

    [SinceLevel(3)]
    StreamDeliver = 155,

    [SinceLevel(3)]
    StreamClaim = 156,

    [SinceLevel(3)]
    StreamRange = 157,

    [SinceLevel(3)]
    StreamPending = 158,

    [SinceLevel(3)]
    StreamInfo = 159,

    [SinceLevel(3)]
    StreamGroupRemove = 160,

    [SinceLevel(5)]
    StreamImport = 161,

    // HyperLogLog: 180 to 184
    [SinceLevel(3)]
    HyperLogLogAdd = 180,

    [SinceLevel(3)]
    HyperLogLogMerge = 181,

    // Work queues: 190 to 199
    [SinceLevel(3)]
    QueueAdd = 190,

    [SinceLevel(3)]
    QueueTake = 191,

    [SinceLevel(3)]
    QueueSettle = 192,

    [SinceLevel(3)]
    QueuePeek = 193,

    [SinceLevel(3)]
    QueueDeadLetter = 194,

    [SinceLevel(3)]
    QueueList = 195,

    [SinceLevel(3)]
    QueueBrowse = 196,

    [SinceLevel(3)]
    QueueRemove = 197,

    [SinceLevel(3)]
    QueueMove = 198,

    [SinceLevel(4)]
    QueueClear = 199,

    // Rate limits: 200 and 201
    [SinceLevel(3)]
    TakePermits = 200,

    // More of work queues: 202 to 209
    [SinceLevel(4)]
    QueueExchange = 202,

    [SinceLevel(4)]
    QueueWork = 203,

    [SinceLevel(4)]
    QueueComplete = 204,

    [SinceLevel(4)]
    QueueRedeem = 205,

    [SinceLevel(5)]
    QueuePost = 206,

    [SinceLevel(5)]
    QueueCancel = 207,

    [SinceLevel(5)]
    SetWallLead = 208,

    [SinceLevel(5)]
    QueuePoll = 209,

    // Singletons, schedules, the cache and pools of workers: 210 to 219
    [SinceLevel(4)]
    PutBeyondQuota = 210,

    [SinceLevel(4)]
    AcquireLockBeyondQuota = 211,

    [SinceLevel(4)]
    QueueAddBeyondQuota = 212,

    [SinceLevel(4)]
    SampleKeys = 213,

    [SinceLevel(4)]
    WatchGroup = 214,

    [SinceLevel(5)]
    QueueMeasure = 215,

    [SinceLevel(7)]
    PutWithinAllowance = 216,

    [SinceLevel(7)]
    AcquireLockWithinAllowance = 217,

    [SinceLevel(7)]
    QueueAddWithinAllowance = 218,

    // Imports: 220 to 229
    [SinceLevel(5)]
    QueueImport = 220,

    // Reservations of busy keys: 230 and 231
    [SinceLevel(5)]
    ReserveKeys = 230,

    [SinceLevel(5)]
    EndReservation = 231,

    // More of restores
    [SinceLevel(5)]
    RestoreDates = 232,

    [SinceLevel(6)]
    RaiseRevisions = 233,

    // Scripts: 240 to 243
    [SinceLevel(5)]
    Expected = 240,

    [SinceLevel(5)]
    Rehearsal = 241,

    [SinceLevel(6)]
    OrderTime = 242,

    [SinceLevel(6)]
    NumberMessages = 243,

    // Record sets: 244 to 246
    [SinceLevel(7)]
    PutRecord = 244,

    [SinceLevel(7)]
    DeleteRecord = 245,

    [SinceLevel(7)]
    GuardSet = 246,
}
