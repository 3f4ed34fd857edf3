using System.Globalization;

namespace RaftKv.Samples.Shop;

/// <summary>The section <c>Shop</c> of the configuration. A mistyped value reaches all instances at once, so it throws nothing.</summary>
internal sealed class ShopSettings(IConfiguration configuration)
{
    /// <summary>Name of this worker or instance in the ledger.</summary>
    public string ProcessName { get; } = configuration["RaftKvClient:Name"] ?? configuration["RaftKv:NodeName"] ?? Environment.MachineName;

    /// <summary>Any value but <c>true</c> closes the shop.</summary>
    public bool IsOpen => configuration["Shop:IsOpen"] is not { } value || (bool.TryParse(value, out var isOpen) && isOpen);

    /// <summary>Text of the home page.</summary>
    public string Greeting => configuration["Shop:Greeting"] ?? "Welcome";

    /// <summary>Time for which a cashier pretends to wait for a bank.</summary>
    public TimeSpan PaymentTime => TimeSpan.TryParse(configuration["Shop:PaymentTime"], CultureInfo.InvariantCulture, out var time)
        && time >= TimeSpan.Zero && time < TimeSpan.FromHours(1) ? time : TimeSpan.FromMilliseconds(500);
}
