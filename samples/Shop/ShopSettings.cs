namespace RaftKv.Samples.Shop;

/// <summary>Settings that can change while the shop runs.</summary>
internal sealed class ShopSettings
{
    public bool IsOpen { get; set; } = true;

    /// <summary>Time for which a cashier pretends to wait for a bank.</summary>
    public TimeSpan PaymentTime { get; set; } = TimeSpan.FromMilliseconds(500);
}
