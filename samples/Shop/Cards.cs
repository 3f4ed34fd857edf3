using System.Security.Cryptography;
using Microsoft.AspNetCore.DataProtection;

namespace RaftKv.Samples.Shop;

/// <summary>Customer cards. The shop stores none: like a cookie, a card is the customer's name, encrypted with a key of all instances.</summary>
internal sealed class Cards(IDataProtectionProvider provider)
{
    private readonly IDataProtector _protector = provider.CreateProtector("cards");

    public string Issue(string customer) => _protector.Protect(customer);

    /// <summary>Returns the customer of a card; null if the card is not valid.</summary>
    public string? FindCustomer(string card)
    {
        try
        {
            return _protector.Unprotect(card);
        }
        catch (CryptographicException)
        {
            return null;
        }
    }
}
