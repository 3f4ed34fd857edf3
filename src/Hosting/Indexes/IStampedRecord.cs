namespace RaftKv.Hosting.Indexes;

/// <summary>A record whose writers detect each other by a stamp in its value. A rewrite that changes it must renew the stamp too.</summary>
internal interface IStampedRecord
{
    void RenewStamp();
}
